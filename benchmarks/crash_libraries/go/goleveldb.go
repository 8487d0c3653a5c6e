// The load of ../load.py: prepare FOLDER | run FOLDER TRANSACTIONS | check FOLDER OUTPUT.
package main

import (
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"

	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/opt"
	"github.com/syndtr/goleveldb/leveldb/util"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// transaction adds what a transaction writes to pairs.
func transaction(number int, pairs map[string]string) map[string]string {
	for step := 0; step <= number%3; step++ {
		key := fmt.Sprint("k", (number*5+step*7)%12)
		pairs[key] = fmt.Sprintf("%-*d", []int{20, 700, 9000}[number%3], number)
	}
	pairs["count"] = strconv.Itoa(number + 1)
	return pairs
}

func run(db *leveldb.DB, first, transactions int) {
	for number := first; number < first+transactions; number++ {
		batch := new(leveldb.Batch)
		for key, value := range transaction(number, map[string]string{}) {
			batch.Put([]byte(key), []byte(value))
		}
		fmt.Println("begin", number)
		must(db.Write(batch, &opt.WriteOptions{Sync: true}))
		fmt.Println("done", number)
		if number%4 == 3 {
			must(db.CompactRange(util.Range{}))
		}
	}
}

func check(found map[string]string, count int, output string) {
	expected := map[string]string{}
	for number := 0; number < count; number++ {
		transaction(number, expected)
	}
	switch {
	case count < strings.Count(output, "done"):
		panic("acknowledged transactions are lost")
	case count > strings.Count(output, "begin"):
		panic("it has a transaction that never began")
	case !reflect.DeepEqual(found, expected):
		panic("the content matches no prefix of the transactions")
	}
}

func main() {
	db, err := leveldb.OpenFile(os.Args[2]+"/db", nil)
	must(err)
	found := map[string]string{}
	rows := db.NewIterator(nil, nil)
	for rows.Next() {
		found[string(rows.Key())] = string(rows.Value())
	}
	rows.Release()
	must(rows.Error())
	count, _ := strconv.Atoi(found["count"]) // 0 if there is none
	switch os.Args[1] {
	case "run":
		transactions, err := strconv.Atoi(os.Args[3])
		must(err)
		run(db, count, transactions)
	case "check":
		output, err := os.ReadFile(os.Args[3])
		must(err)
		check(found, count, string(output))
	}
}

// A shop that fails with the bug in the variable BUG; see ../crash_pairs.py.
package main

import (
	"math/rand"
	"os"
	"strings"
	"sync"
)

type Store struct{ orders, stock []int }

func (store *Store) lastOrder() int { return store.orders[rand.Intn(99)] }
func (store *Store) lastItem() int  { return store.stock[rand.Intn(99)] }
func padName()                      { println(strings.Repeat(" ", -1)) }
func padPrice()                     { println(strings.Repeat("0", -1)) }

func load(read func() int) {
	defer func() {
		if recover() != nil {
			panic("cannot load the store")
		}
	}()
	read()
}

func main() {
	var missing *Store
	var workers sync.WaitGroup
	workers.Add(1)
	go map[string]func(){
		"nil-a":     func() { missing.lastOrder() },
		"nil-b":     func() { missing.lastItem() },
		"wrapped-a": func() { load(new(Store).lastOrder) },
		"wrapped-b": func() { load(new(Store).lastItem) },
		"library-a": padName,
		"library-b": padPrice,
	}[os.Getenv("BUG")]()
	workers.Wait()
}

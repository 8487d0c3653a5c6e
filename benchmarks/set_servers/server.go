// A set on disk, with a goroutine for each connection: see system.py.
package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func answer(connection net.Conn, log *os.File) {
	defer connection.Close()
	for lines := bufio.NewScanner(connection); lines.Scan(); {
		reply := lines.Text()
		must(fmt.Fprintf(log, "%16s", reply))
		if reply == "" {
			reply = string(must(os.ReadFile("log")))
		}
		must(0, log.Sync())
		fmt.Fprintln(connection, reply)
	}
}

func main() {
	log := must(os.OpenFile("log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644))
	listener := must(net.Listen("tcp", ":7000"))
	for {
		go answer(must(listener.Accept()), log)
	}
}

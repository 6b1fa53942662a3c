//go:build go1.24

// Command launcher starts the program with a function's handler: `launcher PROGRAM`.
//
// The relay that redacts the program's output must be another program. Otherwise it would initialize the function's
// packages a second time.
package main

import (
	"log"
	"os"
	"syscall"

	"knative-lambda/wrapper"
)

func main() {
	wrapper.StartRelay(os.Args[1], os.Args[1:])
	log.Fatal(syscall.Exec(os.Args[1], os.Args[1:], os.Environ()))
}

//go:build go1.24

// Command launcher starts the program with a function's handler: `launcher PROGRAM`.
//
// The relay that redacts the program's output must be another program. Otherwise it would initialize the function's
// packages a second time. Without secrets, the launcher stays too, because the program could not reap orphans without
// taking the exit statuses of the function's own children.
package main

import (
	"os"

	"knative-lambda/wrapper"
)

func main() {
	wrapper.StartRelay(os.Args[1], os.Args[1:])
	os.Exit(wrapper.Supervise(os.Args[1], os.Args[1:]))
}

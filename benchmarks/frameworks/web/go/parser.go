// Package parser is a web function by net/http, as functions-framework has it.
package parser

import "net/http"

// Handler greets.
func Handler(writer http.ResponseWriter, _ *http.Request) { writer.Write([]byte("Hello")) }

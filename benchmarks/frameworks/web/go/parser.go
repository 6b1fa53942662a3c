// Package parser is a net/http web function, in the form that functions-framework expects.
package parser

import "net/http"

// Handler greets.
func Handler(writer http.ResponseWriter, _ *http.Request) { writer.Write([]byte("Hello")) }

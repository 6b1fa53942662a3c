//go:build go1.24 && unix

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"
)

// emitRelay lets a program call the emit function of its current invocation. _stdlib/serve.go is its client.
type emitRelay struct {
	origin string
	// invocations maps secret paths to the contexts of the requests in flight.
	invocations sync.Map
}

func startEmitRelay() (*emitRelay, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	relay := &emitRelay{origin: "http://" + listener.Addr().String()}
	go func() { _ = http.Serve(listener, relay) }() // ends with the process
	return relay, nil
}

// register returns the URL at which the program can emit events until the request's context ends.
func (r *emitRelay) register(ctx context.Context) string {
	path := "/" + rand.Text()
	r.invocations.Store(path, ctx)
	context.AfterFunc(ctx, func() { r.invocations.Delete(path) })
	return r.origin + path
}

// ServeHTTP responds with 204, with 503 and a retryable error, or with 400 and a permanent one.
func (r *emitRelay) ServeHTTP(writer http.ResponseWriter, request *http.Request) {
	var retryHint interface{ Retryable() bool }
	switch err := r.emit(request); {
	case err == nil:
		writer.WriteHeader(http.StatusNoContent)
	case errors.As(err, &retryHint) && retryHint.Retryable():
		http.Error(writer, err.Error(), http.StatusServiceUnavailable)
	default:
		http.Error(writer, err.Error(), http.StatusBadRequest)
	}
}

func (r *emitRelay) emit(request *http.Request) error {
	ctx, isInFlight := r.invocations.Load(request.URL.Path)
	if !isInFlight {
		return errors.New("cannot publish an event after its request has ended; call emit before you respond")
	}
	var call struct {
		Type       string
		Data       json.RawMessage
		Bytes      []byte
		Attributes []string
	}
	if err := json.NewDecoder(request.Body).Decode(&call); err != nil {
		return err
	}
	var data any
	if call.Bytes != nil {
		data = call.Bytes
	} else if call.Data != nil {
		data = call.Data
	}
	return ctx.(context.Context).Value("emit").(func(string, any, ...string) error)(call.Type, data, call.Attributes...)
}

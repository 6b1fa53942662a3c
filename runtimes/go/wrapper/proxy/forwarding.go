//go:build go1.24 && unix

package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
	"time"
)

const (
	// exitDelay is how long a program may take to exit after its connections have closed.
	exitDelay = 100 * time.Millisecond
	// latePollInterval is how often the proxy looks for a server that starts to listen on $PORT after another one.
	latePollInterval = 100 * time.Millisecond
)

// contextKeys are the invocation's values that a request's context has in the program.
var contextKeys = []string{
	"id", "source", "type", "subject", "time", "correlation_id", "invocation_id", "function_name", "function_namespace",
	"third_party_id", "parser_id", "traceparent", "tracestate", "cold_start", "metadata",
}

// forwarder is an http.Handler that passes requests to a program's server.
type forwarder struct {
	program *program
	relay   *emitRelay
	address atomic.Pointer[string]
	proxy   httputil.ReverseProxy
}

func newForwarder(p *program, address string, relay *emitRelay) *forwarder {
	f := &forwarder{program: p, relay: relay}
	f.address.Store(&address)
	f.proxy = httputil.ReverseProxy{
		Rewrite: f.rewrite,
		// On a reused connection, Transport repeats a GET that got no response, so a handler that panics would run twice.
		Transport:    &http.Transport{DisableKeepAlives: true, DisableCompression: true},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     log.New(io.Discard, "", 0), // the wrapper logs the failed invocation
	}
	if address != p.assignedAddress() {
		go f.preferAssignedPort()
	}
	return f
}

// preferAssignedPort switches to the server on $PORT if it appears after another one was selected.
func (f *forwarder) preferAssignedPort() {
	address := f.program.assignedAddress()
	for start := time.Now(); time.Since(start) < startTimeout; time.Sleep(latePollInterval) {
		if isListening(address) {
			f.address.Store(&address)
			return
		}
	}
}

// ServeHTTP implements http.Handler.
func (f *forwarder) ServeHTTP(writer http.ResponseWriter, request *http.Request) {
	isComplete := false
	defer func() {
		if isComplete || request.Context().Err() != nil {
			return
		}
		// If the program has crashed, the invocation must still be in flight when this process exits. It is then retried,
		// and isolated from other events.
		select {
		case <-f.program.exited:
			<-request.Context().Done()
		case <-time.After(exitDelay):
		}
	}()
	// ReverseProxy reports a truncated response only under a server, and an event has none.
	f.proxy.ServeHTTP(writer, request.WithContext(context.WithValue(request.Context(), http.ServerContextKey, &http.Server{})))
	isComplete = true
}

func (f *forwarder) rewrite(request *httputil.ProxyRequest) {
	in, out := request.In, request.Out
	out.URL.Scheme, out.URL.Host, out.URL.RawQuery = "http", *f.address.Load(), in.URL.RawQuery
	for _, name := range []string{"Expect", "Upgrade", "Connection"} { // the body has arrived, and upgrades are not supported
		out.Header.Del(name)
	}
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values := in.Header[name]; values != nil { // the wrapper has checked them
			out.Header[name] = values
		}
	}
	values := map[string]any{"emit": f.relay.register(in.Context())}
	for _, key := range contextKeys {
		if value := in.Context().Value(key); value != nil {
			values[key] = value
		}
	}
	encoded, _ := json.Marshal(values) // cannot fail for values from JSON
	// _stdlib/serve.go reads these.
	out.Header.Set("Knative-Lambda-Client", in.RemoteAddr)
	out.Header.Set("Knative-Lambda-Values", base64.StdEncoding.EncodeToString(encoded))
}

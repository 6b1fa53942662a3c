package net

import (
	"context"
	"os"
	"runtime"
	"slices"
	"strings"
)

// Listen keeps a program's TCP servers behind the proxy, and reports them to it (../listeners.go).
//
// Many programs have a fixed port, most often the 8080 that the proxy itself needs. A container has no way to give two
// processes the same port, so a server whose port is unavailable gets a free one. A server for all interfaces listens
// on the loopback interface only, because other clients would bypass the proxy's authentication.
func (lc *ListenConfig) Listen(ctx context.Context, network, address string) (Listener, error) {
	report := os.Getenv("KNATIVE_LAMBDA_LISTENERS")
	host, port, err := SplitHostPort(address)
	if report == "" || err != nil || !strings.HasPrefix(network, "tcp") {
		return lc.listenAsRequested(ctx, network, address)
	}
	if host == "" || ParseIP(host).IsUnspecified() {
		network, host = "tcp", "127.0.0.1"
	}
	var listener Listener
	isReserved := slices.Contains(strings.Fields(os.Getenv("KNATIVE_LAMBDA_RESERVED_PORTS")), port)
	if !isReserved {
		listener, err = lc.listenAsRequested(ctx, network, JoinHostPort(host, port))
	}
	if isReserved || err != nil && port != os.Getenv("PORT") {
		listener, err = lc.listenAsRequested(ctx, "tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, err
	}
	if file, err := os.OpenFile(report, os.O_WRONLY|os.O_APPEND, 0); err == nil {
		defer file.Close()
		caller, _, _, _ := runtime.Caller(2) // of the function Listen
		_, _ = file.WriteString(address + "\t" + listener.Addr().String() + "\t" + runtime.FuncForPC(caller).Name() + "\n")
	}
	return listener, nil
}

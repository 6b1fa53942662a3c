//go:build go1.24 && unix

package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// Selects the server that gets the requests: the one on $PORT, or else the only one.
//
// A program can start a server for profiles or metrics long before its main server. So the first server is accepted
// only after a delay, unless the source code shows that no other will follow.

const (
	startTimeout = 60 * time.Second
	pollInterval = 5 * time.Millisecond
	// shortDelay, longDelay and loopbackDelay are how long a server that is not on $PORT must stay the only one.
	shortDelay, longDelay, loopbackDelay = 2 * time.Second, 10 * time.Second, 30 * time.Second
	// conventionalPort is the value of $PORT on Knative, which programs written for it often assume.
	conventionalPort = "8080"
)

// sourceHints are what the build found in the program's source code.
type sourceHints struct{ hasOneServer, readsPort bool }

// listener is a line of the report that _stdlib/listen.go writes.
type listener struct {
	// requested is the address that the program asked for, and actual the one that it got.
	requested, actual string
	// caller is the function that called net.Listen.
	caller string
}

func (l listener) port() string {
	_, port, _ := net.SplitHostPort(l.requested)
	return port
}

// isLocal reports whether the server is meant only for clients on the same machine.
func (l listener) isLocal() bool {
	host, _, _ := net.SplitHostPort(l.requested)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// delay returns how long a server that is not on $PORT must stay the only one.
func (h sourceHints) delay(only listener) time.Duration {
	switch {
	case h.hasOneServer && !h.readsPort:
		return 0
	case h.hasOneServer:
		return shortDelay
	case only.isLocal():
		return loopbackDelay
	case h.readsPort:
		return longDelay
	case only.port() == conventionalPort:
		return 0
	}
	return shortDelay
}

// awaitServer returns the address of the server that gets the requests. The error continues the command's name.
func (p *program) awaitServer(ctx context.Context, hints sourceHints) (string, error) {
	if p.command.isExec {
		waiting, stopWaiting := context.WithCancel(ctx)
		defer stopWaiting()
		go p.warnAboutFixedPorts(waiting)
	}
	var previous []listener
	start, changed := time.Now(), time.Now()
	for {
		listeners := p.listeners()
		if index := slices.IndexFunc(listeners, func(l listener) bool { return l.port() == p.port }); index >= 0 {
			return listeners[index].actual, nil
		}
		if isListening(p.assignedAddress()) { // without net.Listen, or in a program that was not compiled here
			return p.assignedAddress(), nil
		}
		if address := net.JoinHostPort("::1", p.port); p.command.isExec && isListening(address) { // `localhost` may mean it
			return address, nil
		}
		if address := p.declaredAddress(); address != "" {
			return address, nil
		}
		candidates := likelyServers(listeners)
		if !slices.Equal(candidates, previous) {
			previous, changed = candidates, time.Now()
		}
		switch waited := time.Since(changed); {
		case len(candidates) == 1 && waited >= hints.delay(candidates[0]) && isListening(candidates[0].actual):
			message := "requests go to the program's server on " + candidates[0].requested
			if hints.delay(candidates[0]) > 0 {
				message += "; listen on the port in $PORT to start faster"
			}
			slog.Default().With("logger", "wrapper").Info(message)
			return candidates[0].actual, nil
		case len(candidates) > 1 && waited >= max(shortDelay, hints.delay(candidates[0])):
			addresses := make([]string, len(candidates))
			for index, candidate := range candidates {
				addresses[index] = candidate.requested
			}
			return "", fmt.Errorf("has servers on %s; the one for requests must listen on the port in $PORT", strings.Join(addresses, " and "))
		case time.Since(start) > startTimeout:
			return "", fmt.Errorf("is not responding after %.0f s; %s", startTimeout.Seconds(), p.portAdvice())
		}
		select {
		case <-p.exited:
			return "", fmt.Errorf("exited with status %s; %s", p.status(), remedy)
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// likelyServers narrows listeners down by each preference that at least one of them meets.
func likelyServers(listeners []listener) []listener {
	listeners = slices.DeleteFunc(listeners, func(l listener) bool { return strings.HasSuffix(l.caller, "TLS") })
	for _, isUnlikely := range []func(listener) bool{
		listener.isLocal,
		func(l listener) bool { return l.port() != conventionalPort },
		func(l listener) bool { return !strings.HasPrefix(l.caller, "net/http.") }, // such as gRPC
	} {
		if rest := slices.DeleteFunc(slices.Clone(listeners), isUnlikely); len(rest) > 0 {
			listeners = rest
		}
	}
	return listeners
}

func (p *program) listeners() (listeners []listener) {
	report, _ := os.ReadFile(p.report) // without one, only $PORT is found
	for line := range strings.Lines(string(report)) {
		if fields := strings.Split(line, "\t"); len(fields) == 3 && strings.HasSuffix(line, "\n") {
			listeners = append(listeners, listener{fields[0], fields[1], strings.TrimSpace(fields[2])})
		}
	}
	return listeners
}

func (p *program) assignedAddress() string { return net.JoinHostPort("127.0.0.1", p.port) }

func isListening(address string) bool {
	connection, err := net.DialTimeout("tcp", address, time.Second)
	if err == nil {
		_ = connection.Close()
	}
	return err == nil
}

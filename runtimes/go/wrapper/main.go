//go:build go1.24

// Package wrapper is the runtime for Go functions. It receives CloudEvents over HTTP and returns response CloudEvents.
//
// A generated `func main` calls Main with the user's handler, and both are compiled into one static binary. The package
// uses only the standard library. It is independent of Kubernetes, brokers and builds, and reads its settings from the
// environment (settings.go).
//
// Files, from the lowest layer up: limits, settings, events (request decoding), context (per invocation), logs,
// redacted_output, call_failures (error classification), handlers (signature adapters), crashes (crash isolation), results (JSON
// encoding), invoker (timeouts and concurrency), replies (response events), dead_letters (permanently rejected events),
// publishing (emit), metrics, memory (the memory limit), tracing (spans), records (sends invocation records),
// kept_calls (samples with event data) with masks, text_search and outgoing_requests, routes, messages (requests and
// responses), request_origins (internal or public), clients (address and scheme), public_requests (admission), server
// and shutdown. Web functions add exchanges (streamed responses), function_urls (AWS function URL events), applications
// (http.Handler support), response_headers (cookies and preflights), websockets and web_routes. Files with the same
// name have the same job in every runtime.
//
// The command in launcher/ starts that binary. A program with its own `func main`, or in another language, runs behind
// the command in proxy/ instead. Both use this package.
package wrapper

import (
	"bytes"
	"context"
	"math"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// exitPermanentFailure is EX_CONFIG from sysexits.h. The platform fails such a revision without waiting for restarts.
const exitPermanentFailure = 78

// Main serves the function until it receives a signal, then exits the process.
//
// The exit status is 0 after SIGTERM if all requests in flight completed. It is 78 for a permanent startup failure,
// such as an unsupported signature. It is 1 for a temporary startup failure, a stuck handler, or requests still in
// flight after the drain timeout. After a startup failure, the last log line gives the reason.
func Main(handler any) {
	Serve(func(int) (Application, error) { return Application{Handler: handler}, nil })
}

// Application is what Serve serves.
type Application struct {
	// Handler is an event handler or a web application.
	Handler any
	// Stop is called after the last request, and must return when its context ends. It may be nil.
	Stop func(context.Context)
}

// Serve is like Main for a handler that must be started first. start receives the wrapper's port. Its error is a
// temporary startup failure.
func Serve(start func(port int) (Application, error)) {
	status := run(start)
	output.flush()
	os.Exit(status)
}

// Crash logs the reason and exits without waiting for invocations, which are then retried.
func Crash(reason string) { os.Exit(logFatal(1, reason)) }

func run(start func(port int) (Application, error)) int {
	// Buffer signals from here on, until the server can shut down cleanly.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	settings, err := readSettings(os.Getenv)
	configureLogs(settings)
	if err != nil {
		return logFatal(exitPermanentFailure, err.Error())
	}
	limitMemory()
	records = newRecordSender(os.Getenv)
	// Take the port first. A server of the function that took it would be reachable without authentication.
	listener, err := net.Listen("tcp", net.JoinHostPort(settings.host, strconv.Itoa(settings.port)))
	if err != nil {
		return logFatal(1, "cannot listen on the port: "+err.Error())
	}
	port := listener.Addr().(*net.TCPAddr).Port
	started, err := start(port)
	if err != nil {
		return logFatal(1, err.Error())
	}
	handler := started.Handler
	var adapted function
	var application http.Handler
	if settings.web {
		application = applicationOf(handler)
	}
	if settings.isApplication = application != nil; settings.isApplication {
		adapted = adaptApplication(application)
	} else if adapted, err = adaptHandler(handler, settings.mixedEvent); err != nil {
		return logFatal(exitPermanentFailure, settings.handler+" "+err.Error())
	}
	stop := make(chan struct{}, 1)
	app := newApp(settings, adapted, func() { stop <- struct{}{} })
	app.tracer = newTracer(os.Getenv, &settings)
	guard, err := newGuard(settings, os.Getenv, application != nil)
	if err != nil {
		return logFatal(exitPermanentFailure, err.Error())
	}
	respond := app.respond
	if settings.web {
		respond = webApp{app, application != nil}.respond
	} else if records != nil { // web requests contain cookies and keys, so they are not sampled
		app.recorder = newInvocationRecorder(os.Getenv)
	}
	if path := os.Getenv("KNATIVE_LAMBDA_TRIAL"); path != "" {
		replayer, err := newRequestReplayer(path)
		if err != nil {
			return logFatal(exitPermanentFailure, "cannot read the invocations for the replay test: "+err.Error())
		}
		respond = replayer.wrap(respond)
	}
	goroutines := takeFirstSnapshot(signals)
	age := ageSeconds()
	app.metrics.ready(age)
	records.setStart(age)
	server := newServer(listener, settings, guard.admit, respond)
	logger("wrapper").Info("ready", "handler", settings.handler, "port", port, "start_ms", math.Round(age*1000))
	return shutDown(app, server, started.Stop, awaitShutdown(signals, stop, goroutines))
}

func logFatal(status int, message string) int {
	logger("wrapper").Log(context.Background(), levelCritical, message)
	return status
}

// ageSeconds returns the age of this process with a resolution of 10 ms, or 0 if it is unavailable.
func ageSeconds() float64 {
	const ticksPerSecond = 100 // USER_HZ on every Linux architecture
	stat, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return 0
	}
	uptime, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return 0
	}
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) < 20 {
		return 0
	}
	started, err := strconv.ParseFloat(string(fields[19]), 64)
	if err != nil {
		return 0
	}
	now, err := strconv.ParseFloat(string(bytes.Fields(uptime)[0]), 64)
	if err != nil {
		return 0
	}
	return max(0, now-started/ticksPerSecond)
}

// milliseconds rounds a duration to microseconds.
func milliseconds(duration time.Duration) float64 {
	return float64(duration.Microseconds()) / 1000
}

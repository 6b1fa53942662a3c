//go:build go1.24

// Package wrapper is the program around a Go parser: CloudEvents over HTTP in, response CloudEvents out.
//
// A generated `func main` calls Main with the parser's function; both are compiled into one static binary. Only the
// standard library is used. The package knows nothing of Kubernetes, brokers or builds; its settings come from
// the environment (settings.go).
//
// Files, lowest first: settings, events (requests to events, pure), context (of one call), logs, call_failures (errors to
// error classes, pure), handlers (fitting the parser's function), crashes (events that may end the process), results
// (what handlers return, as JSON), invoker (running the function within its time), replies (outcomes to responses, pure),
// dead_letters (events that are refused for good), metrics, memory (its limit), tracing (spans), kept_calls (a sample of
// them) with masks, text_search and outgoing_requests, routes, http11 (requests and answers), request_origins (internal or
// public, pure), public_requests (admission on the headers), server, shutdown.
// The web adds exchanges (answers in pieces), function_urls (requests as AWS's events), applications (an http.Handler
// as a handler), response_headers (cookies and preflights) and web_routes. Files of the same name do the same in all languages.
package wrapper

import (
	"bytes"
	"context"
	"math"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// neverStarts is EX_CONFIG of sysexits.h. The platform gives such a revision up without waiting for more restarts.
const neverStarts = 78

// Main serves the function until a signal stops it, and ends the process.
//
// Exit status: 0 after SIGTERM when every request in flight was answered; 78 when the function cannot be started and
// never will be, such as for its arguments; 1 when it may be the next time, a handler got stuck, or requests were still
// in flight at the end of the drain time. The last log line says why it cannot be started.
func Main(handler any) {
	status := run(handler)
	output.flush()
	os.Exit(status)
}

func run(handler any) int {
	// From here on a signal waits until it can be acted on in order.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	settings, err := settingsFrom(os.Getenv)
	configureLogs(settings)
	if err != nil {
		return fail(neverStarts, err.Error())
	}
	limitMemory()
	var call function
	var application http.Handler
	if settings.web {
		application = applicationOf(handler)
	}
	if application != nil {
		call = fitApplication(application)
	} else if call, err = fit(handler, settings.mixedEvent); err != nil {
		return fail(neverStarts, settings.handler+" "+err.Error())
	}
	stop := make(chan struct{}, 1)
	app := newApp(settings, call, func() { stop <- struct{}{} })
	app.tracer = newTracer(os.Getenv, &settings)
	guard, err := newGuard(settings, os.Getenv, application != nil)
	if err != nil {
		return fail(neverStarts, err.Error())
	}
	respond := app.respond
	if settings.web {
		respond = webApp{app, application != nil}.respond
	} else { // requests of the web hold cookies and keys
		app.kept = newKeptCalls(os.Getenv)
	}
	if path := os.Getenv("KNATIVE_LAMBDA_TRIAL"); path != "" {
		trial, err := newReplayed(path)
		if err != nil {
			return fail(neverStarts, "cannot read the invocations for the replay test: "+err.Error())
		}
		respond = trial.around(respond)
	}
	server, err := listen(settings, guard.admit, respond)
	if err != nil {
		return fail(1, "cannot listen on the port: "+err.Error())
	}
	return serve(settings, app, server, signals, stop)
}

func serve(settings settings, app *app, server *server, signals <-chan os.Signal, stop <-chan struct{}) int {
	age := ageSeconds()
	app.metrics.ready(age)
	logger("wrapper").Info("ready", "handler", settings.handler, "port", server.port, "start_ms", math.Round(age*1000))
	return finish(settings, app, server, awaitEnd(signals, stop))
}

func fail(status int, message string) int {
	logger("wrapper").Log(context.Background(), levelCritical, message)
	return status
}

// ageSeconds returns the age of this process, to 10 ms; 0 where the system does not tell.
func ageSeconds() float64 {
	const ticksPerSecond = 100 // what Linux tells to processes, on every architecture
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

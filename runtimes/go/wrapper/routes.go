//go:build go1.24

package wrapper

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

// app is one function: the routes, and what happens between a request and its reply.
type app struct {
	settings settings
	function function
	invoker  *invoker
	metrics  *metrics
	tracer   *tracer
	kept     *keptCalls
	log      *slog.Logger
	refusing atomic.Bool
	// stuck says that a handler did not end; the instance has to be replaced.
	stuck atomic.Bool
}

func newApp(settings settings, function function, onStuck func()) *app {
	made := &app{settings: settings, function: function, log: logger("wrapper")}
	made.metrics = newMetrics(settings.functionName, settings.functionNamespace)
	made.invoker = newInvoker(&made.settings, func() { made.fail(onStuck) })
	go watchConnections(made.metrics.isSlow)
	return made
}

// stopAccepting makes further events be answered with 503; calls that run go on.
func (a *app) stopAccepting() { a.refusing.Store(true) }

func (a *app) fail(onStuck func()) {
	if a.stuck.Swap(true) {
		return
	}
	a.stopAccepting()
	a.log.Error("a handler timed out and cannot be stopped; exiting so that the instance is replaced")
	onStuck()
}

// respond answers a request: events on POST /, health, metrics; the rest is the web.
func (a *app) respond(request *request, early func(*response)) *response {
	method, path := request.method, request.path
	reading := method == http.MethodGet || method == http.MethodHead
	switch {
	case path == "/" && method == http.MethodPost && !isForm(request.header, request.body):
		return a.event(request, early)
	case isHealthOrMetrics(path):
		switch {
		case !reading:
			return problem(http.StatusMethodNotAllowed, method+" "+path+" is not allowed", "GET, HEAD")
		case path == "/metrics":
			return a.metricsPage(request)
		}
		return a.health()
	}
	// Browsers ask for an icon unbidden, and the platform for ownPaths while a function changes its kind.
	if a.settings.web || path == "/favicon.ico" || strings.HasPrefix(path, ownPaths+"/") {
		return problem(http.StatusNotFound, "path not found", "")
	}
	return webApp{app: a}.request(request, early)
}

func isHealthOrMetrics(path string) bool {
	return path == "/health" || path == "/healthz" || path == "/ready" || path == "/readyz" || path == "/metrics"
}

func (a *app) health() *response {
	switch {
	case a.stuck.Load():
		return problem(http.StatusServiceUnavailable, "a handler is stuck", "")
	case a.refusing.Load():
		return problem(http.StatusServiceUnavailable, "shutting down", "")
	}
	return inJSON(http.StatusOK, map[string]string{"status": "healthy"})
}

func (a *app) metricsPage(request *request) *response {
	open, kind := strings.Contains(request.header.Get("Accept"), openMetrics), metricsType
	if open {
		kind = openMetrics + "; version=1.0.0; charset=utf-8"
	}
	page := &response{status: http.StatusOK, body: a.metrics.text(open)}
	page.set("Content-Type", kind)
	page.set("Vary", "Accept")
	return page
}

func (a *app) event(request *request, early func(*response)) *response {
	var came *arrival
	if a.settings.reportRefused {
		came = &arrival{request.header, request.body}
	}
	received := a.tracer.receive()
	found, err := decode(request.header, request.body)
	if err != nil {
		found = found.described()
	}
	c := a.tracer.begin(newCall(&a.settings, request.header, found, false), received)
	c.came = came
	var invalid *invalidEvent
	if errors.As(err, &invalid) {
		return a.refuse(c, invalidRequest(invalid))
	}
	if a.refusing.Load() {
		return a.refuse(c, shuttingDown())
	}
	if at := found.deadlineAt; !at.IsZero() && !at.After(time.Now()) {
		return a.refuse(c, pastDeadline())
	}
	parser, err := prepare(a.function, c)
	if errors.As(err, &invalid) {
		return a.refuse(c, invalidRequest(invalid))
	}
	c.coldStart = a.metrics.begin()
	a.kept.begin(c)
	if err != nil {
		return a.finish(request, c, outcome{failure: fromError(err)})
	}
	made, inTime := a.invoker.invoke(c, parser, request.peer, func(made outcome) { early(a.finish(request, c, made)) })
	if !inTime {
		return nil
	}
	return a.finish(request, c, made)
}

func (a *app) finish(request *request, c *call, made outcome) *response {
	made = deliverable(c, made)
	a.kept.add(request, c, made)
	a.metrics.end(made.duration, made.failure, c.trace.sampledID())
	return a.answer(c, made)
}

func (a *app) refuse(c *call, failed *failure) *response {
	a.metrics.refused(failed)
	return a.answer(c, outcome{failure: failed})
}

func (a *app) answer(c *call, made outcome) *response {
	c.recording.record(made)
	a.logOutcome(c, made, nil)
	answer := reply(c, made, a.metrics.memoryMB(), a.settings.level <= slog.LevelDebug)
	c.recording.finish(c)
	return answer
}

// logOutcome writes the last line of a call; web is nil for an event.
func (a *app) logOutcome(c *call, made outcome, web *requested) {
	if made.failure == nil {
		a.log.Handler().(*lines).logSuccess(c, made.duration, web)
		return
	}
	attrs := []slog.Attr{
		slog.Float64("duration_ms", milliseconds(made.duration)),
		slog.String("error_code", made.failure.code), slog.String("error", made.failure.message),
	}
	if web != nil {
		attrs = append(attrs, slog.Any("http", web))
	}
	if made.failure.stack != "" {
		attrs = append(attrs, slog.String("stack", made.failure.stack))
	}
	a.log.LogAttrs(c, slog.LevelError, "the event was not handled", attrs...)
}

func problem(status int, message, allow string) *response {
	answer := inJSON(status, map[string]string{"error": message})
	if allow != "" {
		answer.set("Allow", allow)
	}
	return answer
}

func inJSON(status int, members map[string]string) *response {
	body, _ := json.Marshal(members) // texts always can be
	answer := &response{status: status, body: body}
	answer.set("Content-Type", "application/json")
	return answer
}

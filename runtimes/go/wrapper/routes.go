//go:build go1.24

package wrapper

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// app holds one function's routes and request handling.
type app struct {
	settings  settings
	function  function
	invoker   *invoker
	metrics   *metrics
	tracer    *tracer
	recorder  *invocationRecorder
	log       *slog.Logger
	rejecting atomic.Bool
	// stuck is true if a handler did not return, so that the instance must be replaced.
	stuck atomic.Bool
}

func newApp(settings settings, function function, onStuck func()) *app {
	a := &app{settings: settings, function: function, log: logger("wrapper")}
	a.metrics = newMetrics(settings.functionName, settings.functionNamespace)
	a.invoker = newInvoker(&a.settings, func() { a.handleStuckHandler(onStuck) })
	a.metrics.countCrashes(len(a.invoker.suspects.known))
	go watchConnections(a.metrics.hasSlowInvocation)
	return a
}

// stopAccepting rejects further events with 503. Running invocations continue.
func (a *app) stopAccepting() { a.rejecting.Store(true) }

func (a *app) handleStuckHandler(onStuck func()) {
	if a.stuck.Swap(true) {
		return
	}
	a.stopAccepting()
	a.log.Error("a handler timed out and cannot be stopped; exiting so that the instance is replaced")
	onStuck()
}

// respond routes a request: events on POST /, health and metrics. Anything else is a web request.
func (a *app) respond(request *request) *response {
	method, path := request.method, request.path
	isRead := method == http.MethodGet || method == http.MethodHead
	switch {
	case path == "/" && method == http.MethodPost && !isForm(request.header, request.body):
		return a.handleEvent(request)
	case isHealthOrMetrics(path):
		switch {
		case !isRead:
			return errorResponse(http.StatusMethodNotAllowed, method+" "+path+" is not allowed", "GET, HEAD")
		case path == "/metrics":
			return a.metricsPage(request)
		}
		return a.health()
	}
	// Browsers request the icon automatically. The platform requests reservedPrefix while a function changes its kind.
	if a.settings.web || path == "/favicon.ico" || strings.HasPrefix(path, reservedPrefix+"/") {
		return errorResponse(http.StatusNotFound, "path not found", "")
	}
	return webApp{app: a}.handleWebRequest(request)
}

func isHealthOrMetrics(path string) bool {
	return path == "/health" || path == "/healthz" || path == "/ready" || path == "/readyz" || path == "/metrics"
}

func (a *app) health() *response {
	switch {
	case a.stuck.Load():
		return errorResponse(http.StatusServiceUnavailable, "a handler is stuck", "")
	case a.rejecting.Load():
		return errorResponse(http.StatusServiceUnavailable, "shutting down", "")
	}
	return jsonResponse(http.StatusOK, map[string]string{"status": "healthy"})
}

func (a *app) metricsPage(request *request) *response {
	isOpenMetrics, contentType := strings.Contains(request.header.Get("Accept"), openMetrics), metricsType
	if isOpenMetrics {
		contentType = openMetrics + "; version=1.0.0; charset=utf-8"
	}
	page := &response{status: http.StatusOK, body: a.metrics.render(isOpenMetrics)}
	page.set("Content-Type", contentType)
	page.set("Vary", "Accept")
	return page
}

func (a *app) handleEvent(request *request) *response {
	var original *originalRequest
	if a.settings.reportRejected {
		original = &originalRequest{request.header, request.body}
	}
	received := a.tracer.receive()
	decoded, err := decode(request.header, request.body)
	if err != nil {
		decoded = decoded.asRejected()
	}
	c := a.tracer.begin(newInvocation(&a.settings, request.header, decoded, false), received)
	c.original = original
	var invalid *invalidEvent
	if errors.As(err, &invalid) {
		return a.reject(c, invalidRequest(invalid))
	}
	if a.rejecting.Load() {
		return a.reject(c, shuttingDown())
	}
	if at := decoded.deadlineAt; !at.IsZero() && !at.After(time.Now()) {
		return a.reject(c, pastDeadline())
	}
	callHandler, err := prepare(a.function, c)
	if errors.As(err, &invalid) {
		return a.reject(c, invalidRequest(invalid))
	}
	c.coldStart = a.metrics.begin()
	a.recorder.begin(c)
	if err != nil {
		return a.complete(request, c, outcome{failure: fromError(err)})
	}
	return a.complete(request, c, a.invoker.invoke(c, callHandler, request))
}

func (a *app) complete(request *request, c *invocation, out outcome) *response {
	out = enforceSizeLimit(c, out)
	a.recorder.add(request, c, out)
	a.metrics.end(out.duration, out.failure, c.trace.sampledID())
	return a.logAndReply(c, out)
}

func (a *app) reject(c *invocation, failed *failure) *response {
	a.metrics.countRejection(failed)
	return a.logAndReply(c, outcome{failure: failed})
}

func (a *app) logAndReply(c *invocation, out outcome) *response {
	c.recording.record(out)
	a.logOutcome(c, out, nil)
	resp := buildReply(c, out, a.metrics.memoryMB(), a.settings.level <= slog.LevelDebug)
	c.recording.finish(c)
	return resp
}

// logOutcome writes the last log line of an invocation, and records it. For a failure, it waits until the record is
// stored. web is nil for an event.
func (a *app) logOutcome(c *invocation, out outcome, web *httpLogFields) {
	defer records.add(c, out, web)
	if out.failure == nil {
		if c.event.attribute("source") == directSource && containsEvents(out.result) {
			warnAboutUnpublishedEvent()
		}
		a.log.Handler().(*logHandler).logSuccess(c, out.duration, web)
		return
	}
	attrs := []slog.Attr{
		slog.Float64("duration_ms", milliseconds(out.duration)),
		slog.String("error_code", out.failure.code), slog.String("error", out.failure.message),
	}
	if web != nil {
		attrs = append(attrs, slog.Any("http", web))
	}
	if out.failure.stack != "" {
		attrs = append(attrs, slog.String("stack", out.failure.stack))
	}
	a.log.LogAttrs(c, slog.LevelError, "the event was not handled", attrs...)
}

// warnAboutUnpublishedEvent warns once. The caller may be the event's intended receiver.
var warnAboutUnpublishedEvent = sync.OnceFunc(func() {
	logger("wrapper").Warn("the return value looks like an event, but a response to an HTTP request is not published; use `emit`")
})

func errorResponse(status int, message, allow string) *response {
	resp := jsonResponse(status, map[string]string{"error": message})
	if allow != "" {
		resp.set("Allow", allow)
	}
	return resp
}

func jsonResponse(status int, members map[string]string) *response {
	body, _ := json.Marshal(members) // cannot fail for strings
	resp := &response{status: status, body: body}
	resp.set("Content-Type", "application/json")
	return resp
}

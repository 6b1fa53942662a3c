//go:build go1.24

package wrapper

import (
	"fmt"
	"net/http"
	"strings"
)

// Routes for web functions. The function serves everything except events and the paths under reservedPrefix.
//
// A web request is an ordinary invocation: it waits for a slot, has a timeout, and is counted and logged. It is not
// recorded, because it contains cookies and keys.

const (
	reservedPrefix = "/_knative-lambda"
	// statusClientClosedRequest is logged when the client disconnects before the response, as in nginx.
	statusClientClosedRequest = 499
)

// webApp is one web function.
type webApp struct {
	*app
	// isApplication is true if the handler writes its own response, and false for an AWS function URL handler.
	isApplication bool
}

// respond routes a request.
func (w webApp) respond(request *request) *response {
	if path, isReserved := strings.CutPrefix(request.path, reservedPrefix+"/"); isReserved && path != "" {
		request.path = "/" + path
		return w.app.respond(request)
	}
	isEvent := request.header["Ce-Specversion"] != nil ||
		strings.HasPrefix(strings.ToLower(request.header.Get("Content-Type")), structuredContentType)
	if request.path == "/" && request.method == http.MethodPost && isEvent {
		return w.app.respond(request)
	}
	return w.handleWebRequest(request)
}

func (w webApp) handleWebRequest(request *request) *response {
	directEvent := &event{attributes: map[string]string{"specversion": "1.0", "id": newID(), "source": directSource, "type": directType}}
	c := w.tracer.begin(newInvocation(&w.settings, request.header, directEvent, w.metrics.begin()), w.tracer.receive())
	c.exchange = newExchange(request)
	w.recorder.begin(c)       // otherwise its outgoing requests would be attributed to a concurrent event
	path := request.rawPath() // before an application changes it
	complete := func(out outcome) *response { return w.completeRequest(c, path, out) }
	if w.rejecting.Load() {
		return complete(outcome{failure: shuttingDown()})
	}
	if !w.isApplication {
		directEvent.data, directEvent.hasData = urlEvent(request, c), true
	}
	callHandler, err := prepare(w.function, c)
	if err != nil {
		return complete(outcome{failure: fromError(err)})
	}
	out := w.invoker.invoke(c, callHandler, request)
	if !w.isApplication && out.failure == nil {
		if err := c.exchange.writeResult(out.result); err != nil {
			out.failure = badResponse(err.Error())
		}
	}
	return complete(out)
}

// completeRequest counts and logs a request. It returns an error response if the request failed before its response
// began. It breaks the connection if the request failed later, so that the client does not take a part for the whole.
func (w webApp) completeRequest(c *invocation, path string, out outcome) (rest *response) {
	w.recorder.end(c)
	status, begun := c.exchange.abort()
	if status == http.StatusSwitchingProtocols && c.Err() != nil { // the timeout is how a WebSocket normally ends
		out.failure = nil
	}
	isBroken := begun && out.failure != nil || !begun && out.failure == nil
	switch {
	case c.Err() != nil && c.exchange.isEventStream(): // like a WebSocket, it normally ends at the timeout
		out.failure = nil
	case out.failure != nil && !begun:
		rest = failureResponse(out.failure, c)
		status = rest.status
	case !begun:
		status = statusClientClosedRequest
	case out.failure == nil && status >= 500:
		out.failure = badResponse(fmt.Sprintf("the response has status %d", status))
	}
	w.metrics.end(out.duration, out.failure, c.trace.sampledID())
	web := &httpLogFields{c.exchange.request.method, path, status}
	c.recording.record(out)
	w.logOutcome(c, out, web)
	if c.recording != nil {
		c.recording.finish(c, httpAttributes(web)...)
	}
	if isBroken {
		panic(http.ErrAbortHandler)
	}
	return rest
}

// httpLogFields are the logged fields of a web request.
type httpLogFields struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	Status int    `json:"status"`
}

// failureResponse returns the response for a failed request. It omits the error message, which may be sensitive.
func failureResponse(failed *failure, c *invocation) *response {
	status := failed.status
	if status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout {
		status = http.StatusInternalServerError
	}
	resp := errorResponse(status, failed.code+"; for details, search the function's log for "+c.correlationID, "")
	if status == http.StatusServiceUnavailable {
		resp.set("Retry-After", "1")
	}
	return resp
}

//go:build go1.24

package wrapper

import (
	"fmt"
	"net/http"
	"strings"
)

// The routes of a web function: all are its own, but for events and the platform's paths below ownPaths.
//
// A request is a call like any other: it waits for a place, has its time, and is counted and logged. It is not kept, as it
// holds cookies and keys.

const (
	ownPaths = "/_knative-lambda"
	// statusGone is in the log of a request whose caller did not wait for one, as nginx has it.
	statusGone = 499
)

// webApp is one web function.
type webApp struct {
	*app
	// isApplication says that its handler answers by itself; else it is one as for AWS's function URLs.
	isApplication bool
}

// respond answers a request.
func (w webApp) respond(request *request, early func(*response)) *response {
	if path, isOwn := strings.CutPrefix(request.path, ownPaths+"/"); isOwn && path != "" {
		request.path = "/" + path
		return w.app.respond(request, early)
	}
	isEvent := request.header["Ce-Specversion"] != nil ||
		strings.HasPrefix(strings.ToLower(request.header.Get("Content-Type")), structuredAs)
	if request.path == "/" && request.method == http.MethodPost && isEvent {
		return w.app.respond(request, early)
	}
	return w.request(request, early)
}

func (w webApp) request(request *request, early func(*response)) *response {
	found := &event{attributes: map[string]string{"specversion": "1.0", "id": newID(), "source": directSource, "type": directType}}
	c := w.tracer.begin(newCall(&w.settings, request.header, found, w.metrics.begin()), w.tracer.receive())
	c.exchange = newExchange(request, c)
	w.kept.begin(c)           // or what it sends would be kept with an event that runs beside it
	path := request.rawPath() // before an application changes it
	conclude := func(made outcome) *response { return w.conclude(c, path, made) }
	if w.refusing.Load() {
		return conclude(outcome{failure: shuttingDown()})
	}
	if !w.isApplication {
		found.data = urlEvent(request, c)
	}
	parser, err := prepare(w.function, c)
	if err != nil {
		return conclude(outcome{failure: fromError(err)})
	}
	made, inTime := w.invoker.invoke(c, parser, request.peer, func(made outcome) { early(conclude(made)) })
	if !inTime {
		return nil
	}
	if !w.isApplication && made.failure == nil {
		if err := c.exchange.answerWith(made.result); err != nil {
			made.failure = badAnswer(err.Error())
		}
	}
	return conclude(made)
}

// conclude counts and logs a request, and returns what is left to send.
func (w webApp) conclude(c *call, path string, made outcome) *response {
	w.kept.end(c)
	status, begun, whole := c.exchange.takeAway()
	rest := &response{isSent: true, last: !whole}
	switch {
	case made.failure != nil && !begun:
		rest = refusal(made.failure, c)
		status = rest.status
	case !begun:
		status = statusGone
	case made.failure == nil && status >= 500:
		made.failure = badAnswer(fmt.Sprintf("the response has status %d", status))
	}
	w.metrics.end(made.duration, made.failure, c.trace.sampledID())
	w.logOutcome(c, made, &requested{c.exchange.request.method, path, status})
	c.recording.record(made)
	c.recording.finish(c)
	return rest
}

// requested is what the log has of a request.
type requested struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	Status int    `json:"status"`
}

// refusal returns the answer to a failed request. Its error may tell what callers must not know.
func refusal(failed *failure, c *call) *response {
	status := failed.status
	if status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout {
		status = http.StatusInternalServerError
	}
	answer := problem(status, failed.code+"; for details, search the function's log for "+c.correlationID, "")
	if status == http.StatusServiceUnavailable {
		answer.set("Retry-After", "1")
	}
	return answer
}

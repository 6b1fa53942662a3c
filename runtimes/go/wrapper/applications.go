//go:build go1.24

package wrapper

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"strings"
)

// Web applications as handlers. An application is an http.Handler, a function with the arguments of one, or a function
// without arguments that returns one. An event reaches it as `POST /` with the event's data, and its answer becomes the
// call's result.

const shownBytes = 200

// eventRefused says that an application has answered an event with the status of an error.
type eventRefused struct {
	status int
	body   []byte
}

func (e *eventRefused) Error() string {
	said := strings.Join(strings.Fields(string(e.body[:min(len(e.body), shownBytes)])), " ")
	return fmt.Sprintf("events and invocations are sent to a web application as POST /, which returned %d: %s", e.status, said)
}

func (e *eventRefused) Retryable() bool {
	return e.status == http.StatusRequestTimeout || e.status == http.StatusTooManyRequests || e.status >= 500
}

// ListenAndServe stands in for that of net/http in a project's own `func main`: the port is the wrapper's, whichever the
// project asks for. It does not return.
func ListenAndServe(_ string, handler http.Handler) error {
	if handler == nil {
		handler = http.DefaultServeMux
	}
	Main(handler)
	return nil
}

// applicationOf returns the application that a parser's handler is; nil if it is none.
func applicationOf(handler any) http.Handler {
	switch found := handler.(type) {
	case http.Handler:
		return found
	case func(http.ResponseWriter, *http.Request):
		return http.HandlerFunc(found)
	}
	kind := reflect.TypeOf(handler)
	if kind == nil || kind.Kind() != reflect.Func || kind.NumIn() != 0 || kind.NumOut() != 1 ||
		!kind.Out(0).Implements(reflect.TypeFor[http.Handler]()) {
		return nil
	}
	made, _ := reflect.ValueOf(handler).Call(nil)[0].Interface().(http.Handler)
	return made
}

// fitApplication turns an application into a function that takes a call: one with an exchange, or with an event.
func fitApplication(application http.Handler) function {
	return func(c *call) (func() (any, error), error) {
		if c.exchange != nil {
			return func() (any, error) { return nil, c.exchange.serve(application) }, nil
		}
		var data bytes.Buffer
		if err := json.Compact(&data, c.event.data); err != nil {
			return nil, notJSON(err)
		}
		kept := newExchange(requestOf(c.event, data.Bytes()), c)
		return func() (any, error) {
			if err := kept.serve(application); err != nil {
				return nil, err
			}
			return resultOf(kept)
		}, nil
	}
}

// serve has an application answer.
func (e *exchange) serve(application http.Handler) error {
	limit, cancel := context.WithCancel(e.call)
	defer e.watching.Wait()
	defer cancel()
	head := e.request.head.WithContext(limit)
	head.Body, head.ContentLength = io.NopCloser(bytes.NewReader(e.request.body)), int64(len(e.request.body))
	head.TransferEncoding, head.RemoteAddr = nil, e.request.remote()
	e.request.head, e.cancel = head, cancel
	application.ServeHTTP(e, head)
	return e.end()
}

// requestOf returns the request for an event, whose data is this JSON unless it is bytes.
func requestOf(event *event, body []byte) *request {
	kind := jsonData
	if raw, isBytes := event.content.([]byte); isBytes {
		kind, body = "application/octet-stream", raw
	} else if string(body) == "null" {
		body = []byte("{}")
	}
	head, _ := http.NewRequest(http.MethodPost, "/", nil) // these always make one
	head.Host, head.RequestURI = "localhost", "/"
	head.Header.Set("Content-Type", kind)
	head.Header.Set("Content-Length", strconv.Itoa(len(body)))
	for _, name := range []string{"specversion", "id", "source", "type", "subject", "time"} {
		if value := event.attribute(name); value != "" {
			head.Header.Set("Ce-"+name, quote(value))
		}
	}
	return &request{method: head.Method, path: "/", header: head.Header, body: body, head: head}
}

// resultOf returns an answer as a handler would have returned it.
func resultOf(kept *exchange) (any, error) {
	kind, result := kept.head.Get("Content-Type"), map[string]any{"statusCode": kept.status, "body": nil}
	switch isJSON := strings.Contains(kind, "json"); {
	case kept.status >= 400:
		return nil, &eventRefused{kept.status, kept.body}
	case len(kept.body) == 0:
	case !isText(kind, kept.body), isJSON && !json.Valid(kept.body):
		return encoded{kept.status, kept.body, true}, nil
	case isJSON:
		result["body"] = json.RawMessage(kept.body)
	default:
		result["body"] = string(kept.body)
	}
	return result, nil
}

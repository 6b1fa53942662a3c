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

// Web applications as handlers. An application is an http.Handler, a function with the signature of ServeHTTP, or a
// function without arguments that returns an http.Handler. It receives an event as `POST /` with the event's data. Its
// response becomes the invocation's result.

const maxErrorBodyBytes = 200

// eventRefused reports that an application responded to an event with an error status.
type eventRefused struct {
	status int
	body   []byte
}

func (e *eventRefused) Error() string {
	excerpt := strings.Join(strings.Fields(string(e.body[:min(len(e.body), maxErrorBodyBytes)])), " ")
	return fmt.Sprintf("events and invocations are sent to a web application as POST /, which returned %d: %s", e.status, excerpt)
}

func (e *eventRefused) Retryable() bool {
	return e.status == http.StatusRequestTimeout || e.status == http.StatusTooManyRequests || e.status >= 500
}

// ListenAndServe replaces http.ListenAndServe in a project's `func main`. It ignores the address and listens on the
// wrapper's port. It does not return.
func ListenAndServe(_ string, handler http.Handler) error {
	if handler == nil {
		handler = http.DefaultServeMux
	}
	Main(handler)
	return nil
}

// applicationOf returns the handler as an http.Handler, or nil if it is not a web application.
func applicationOf(handler any) http.Handler {
	switch typed := handler.(type) {
	case http.Handler:
		return typed
	case func(http.ResponseWriter, *http.Request):
		return http.HandlerFunc(typed)
	}
	handlerType := reflect.TypeOf(handler)
	if handlerType == nil || handlerType.Kind() != reflect.Func || handlerType.NumIn() != 0 || handlerType.NumOut() != 1 ||
		!handlerType.Out(0).Implements(reflect.TypeFor[http.Handler]()) {
		return nil
	}
	application, _ := reflect.ValueOf(handler).Call(nil)[0].Interface().(http.Handler)
	return application
}

// adaptApplication adapts an application so that it handles both web requests and events.
func adaptApplication(application http.Handler) function {
	return func(c *invocation) (func() (any, error), error) {
		if c.exchange != nil {
			return func() (any, error) { return nil, c.exchange.serve(application) }, nil
		}
		var data bytes.Buffer
		if err := json.Compact(&data, c.event.data); err != nil {
			return nil, notJSON(err)
		}
		buffered := newExchange(requestFromEvent(c.event, data.Bytes()), c)
		return func() (any, error) {
			if err := buffered.serve(application); err != nil {
				return nil, err
			}
			return resultFromResponse(buffered)
		}, nil
	}
}

// serve passes the request to the application and completes the response.
func (e *exchange) serve(application http.Handler) error {
	ctx, cancel := context.WithCancel(e.call)
	defer e.watching.Wait()
	defer cancel()
	head := e.request.head.WithContext(ctx)
	head.Body, head.ContentLength = io.NopCloser(bytes.NewReader(e.request.body)), int64(len(e.request.body))
	head.TransferEncoding, head.RemoteAddr = nil, e.request.remoteAddress()
	e.request.head, e.cancel = head, cancel
	application.ServeHTTP(e, head)
	return e.end()
}

// requestFromEvent builds the request for an event. The body is the given JSON unless the event's data is binary.
func requestFromEvent(event *event, body []byte) *request {
	contentType := jsonData
	if raw, isBytes := event.content.([]byte); isBytes {
		contentType, body = "application/octet-stream", raw
	} else if string(body) == "null" {
		body = []byte("{}")
	}
	head, _ := http.NewRequest(http.MethodPost, "/", nil) // cannot fail for these arguments
	head.Host, head.RequestURI = "localhost", "/"
	head.Header.Set("Content-Type", contentType)
	head.Header.Set("Content-Length", strconv.Itoa(len(body)))
	for _, name := range []string{"specversion", "id", "source", "type", "subject", "time"} {
		if value := event.attribute(name); value != "" {
			head.Header.Set("Ce-"+name, quote(value))
		}
	}
	return &request{method: head.Method, path: "/", header: head.Header, body: body, head: head}
}

// resultFromResponse converts a buffered response to a handler result.
func resultFromResponse(buffered *exchange) (any, error) {
	contentType, result := buffered.head.Get("Content-Type"), map[string]any{"statusCode": buffered.status, "body": nil}
	switch isJSON := strings.Contains(contentType, "json"); {
	case buffered.status >= 400:
		return nil, &eventRefused{buffered.status, buffered.body}
	case len(buffered.body) == 0:
	case !isText(contentType, buffered.body), isJSON && !json.Valid(buffered.body):
		return binaryResult{buffered.status, buffered.body, true}, nil
	case isJSON:
		result["body"] = json.RawMessage(buffered.body)
	default:
		result["body"] = string(buffered.body)
	}
	return result, nil
}

//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"strings"
)

// Web applications as handlers. An application is an http.Handler, a function with the signature of ServeHTTP, or a
// function without arguments that returns an http.Handler. It receives an event as `POST /` with the event's data. Its
// response becomes the invocation's result.

const maxErrorBodyBytes = 200

var errAborted = errors.New("the application aborted its response; its log may have the reason")

// eventRefused reports that an application responded to an event with an error status.
type eventRefused struct {
	status int
	body   []byte
}

func (e *eventRefused) Error() string {
	body := redactSecrets(string(e.body))
	excerpt := strings.Join(strings.Fields(body[:min(len(body), maxErrorBodyBytes)]), " ")
	return fmt.Sprintf("events and invocations are sent to a web application as POST /, which returned %d: %s", e.status, excerpt)
}

func (e *eventRefused) Retryable() bool { return isTransientStatus(e.status) }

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
			return func() (any, error) { return nil, c.exchange.serve(application, c) }, nil
		}
		if err := c.event.checkSyntax(); err != nil {
			return nil, err
		}
		request, recorder := requestFromEvent(c.event, bytes.TrimSpace(c.event.data)), httptest.NewRecorder()
		request.writer = recorder
		recorder.Header()["Content-Type"] = nil // otherwise it guesses the type, and takes "BMW" for an image
		return func() (any, error) {
			if err := newExchange(request).serve(application, c); err != nil {
				return nil, err
			}
			return resultFromResponse(recorder)
		}, nil
	}
}

// serve passes the request to the application and completes the response.
func (e *exchange) serve(application http.Handler, c *invocation) (err error) {
	original := e.request.head
	ctx, cancel := context.WithCancel(requestContext{c, original.Context()})
	defer cancel()
	defer context.AfterFunc(original.Context(), cancel)()
	head := original.WithContext(ctx)
	head.Body, head.ContentLength = io.NopCloser(bytes.NewReader(e.request.body)), int64(len(e.request.body))
	e.ctx, head.TransferEncoding = ctx, nil
	if c.trace.traceparent != "" { // an instrumented application reads its parent from there
		head.Header.Set("Traceparent", c.trace.traceparent)
	}
	defer func() {
		if head.MultipartForm != nil { // net/http does this only for its own copy of the request
			_ = head.MultipartForm.RemoveAll()
		}
		switch value := recover(); {
		case value == nil:
		case value == http.ErrAbortHandler && e.request.isAbandoned(): // how proxies end a stream without a client
		case value == http.ErrAbortHandler:
			err = errAborted
		default:
			err = asError(value)
		}
	}()
	application.ServeHTTP(e, head)
	e.end()
	e.awaitWebSocket()
	return nil
}

// requestContext is an invocation's context that also has the values of net/http, such as http.ServerContextKey.
type requestContext struct {
	*invocation
	server context.Context
}

// Value implements context.Context.
func (r requestContext) Value(key any) any {
	if key == http.ServerContextKey || key == http.LocalAddrContextKey {
		return r.server.Value(key)
	}
	return r.invocation.Value(key)
}

// requestFromEvent builds the request for an event. The body is the given JSON unless the event's data is binary.
func requestFromEvent(event *event, body []byte) *request {
	contentType := jsonData
	if raw, isBytes := event.content.([]byte); isBytes {
		contentType, body = "application/octet-stream", raw
	} else if !event.hasData {
		body = []byte("{}")
	}
	head, _ := http.NewRequest(http.MethodPost, "/", nil) // cannot fail for these arguments
	head.Host, head.RequestURI, head.RemoteAddr = "localhost", "/", unknownAddress+":0"
	head.Header.Set(forwardedFor, unknownAddress)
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
func resultFromResponse(recorder *httptest.ResponseRecorder) (any, error) {
	status, body := recorder.Code, recorder.Body.Bytes()
	contentType := cmp.Or(recorder.Header().Get("Content-Type"), "text/plain")
	result := map[string]any{"statusCode": status, "body": nil}
	switch isJSON := strings.Contains(contentType, "json"); {
	case status >= 400:
		return nil, &eventRefused{status, body}
	case len(body) == 0:
	case !isText(contentType, body), isJSON && !json.Valid(body):
		return binaryResult{status, body, true}, nil
	case isJSON:
		result["body"] = json.RawMessage(body)
	default:
		result["body"] = string(body)
	}
	return result, nil
}

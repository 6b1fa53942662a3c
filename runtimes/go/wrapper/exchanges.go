//go:build go1.24

package wrapper

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// exchange passes an application's response to net/http's ResponseWriter.
//
// It filters the headers, and cuts the application off at the timeout, as http.TimeoutHandler does but without
// buffering. It has no Unwrap method, because that would bypass both.
type exchange struct {
	request *request
	header  http.Header
	// ctx ends when the client disconnects, the invocation times out or the application returns.
	ctx context.Context
	// isWriting is true while a write may be blocked by a client that does not read.
	isWriting, isAborted atomic.Bool
	// lock guards request.writer and the fields below.
	lock sync.Mutex
	// head is a snapshot of header from when the status was set. It is sent with the first data, so that an error
	// response can replace it until then.
	head   http.Header
	status int
	begun  bool
	// handshake is a snapshot of header from when the status 101 was set. It is sent when the connection is hijacked.
	handshake http.Header
	socket    *webSocket
}

func newExchange(request *request) *exchange {
	return &exchange{request: request, header: http.Header{}}
}

// Header implements http.ResponseWriter.
func (e *exchange) Header() http.Header { return e.header }

// WriteHeader implements http.ResponseWriter. It ignores 1xx responses, except a WebSocket handshake.
func (e *exchange) WriteHeader(status int) {
	e.lock.Lock()
	defer e.lock.Unlock()
	if status == http.StatusSwitchingProtocols && IsWebSocket(e.request.head) {
		e.handshake = e.header.Clone()
	}
	if e.head != nil || status >= 100 && status < 200 {
		return
	}
	if status < 200 || status > 599 {
		panic(fmt.Sprintf("the response status is %d; it must be between 200 and 599", status))
	}
	e.head, e.status = e.header.Clone(), status
}

// Write implements http.ResponseWriter.
func (e *exchange) Write(chunk []byte) (count int, err error) {
	err = e.send(func(writer http.ResponseWriter) error {
		if e.request.admitted.isPreflight {
			count = len(chunk)
		} else {
			count, err = writer.Write(chunk)
		}
		return err
	})
	return count, err
}

// Flush implements http.Flusher.
func (e *exchange) Flush() { _ = e.FlushError() }

// FlushError, SetReadDeadline, SetWriteDeadline and EnableFullDuplex support http.ResponseController.
func (e *exchange) FlushError() error {
	return e.send(func(writer http.ResponseWriter) error { return http.NewResponseController(writer).Flush() })
}

// SetReadDeadline has no effect, because the body has been read.
func (e *exchange) SetReadDeadline(time.Time) error { return nil }

// EnableFullDuplex has no effect, because the body has been read.
func (e *exchange) EnableFullDuplex() error { return nil }

// SetWriteDeadline limits the application's writes. The function's timeout still applies.
func (e *exchange) SetWriteDeadline(deadline time.Time) error {
	e.lock.Lock()
	defer e.lock.Unlock()
	if e.isAborted.Load() {
		return http.ErrHandlerTimeout
	}
	_ = http.NewResponseController(e.request.writer).SetWriteDeadline(deadline) // an event has no connection
	return nil
}

// CloseNotify implements http.CloseNotifier, which Gin's streams require.
func (e *exchange) CloseNotify() <-chan bool {
	closed := make(chan bool, 1)
	context.AfterFunc(e.ctx, func() { closed <- true })
	return closed
}

// Hijack implements http.Hijacker, for WebSocket requests only.
func (e *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	e.lock.Lock()
	defer e.lock.Unlock()
	switch {
	case e.isAborted.Load():
		return nil, nil, http.ErrHandlerTimeout
	case e.socket != nil:
		return nil, nil, http.ErrHijacked
	case e.begun || !IsWebSocket(e.request.head):
		return nil, nil, http.ErrNotSupported
	}
	socket, err := hijackWebSocket(e.request)
	if err != nil {
		return nil, nil, err
	}
	e.socket = socket
	if e.handshake != nil {
		_ = socket.sendHandshake(http.StatusSwitchingProtocols, e.handshake, nil) // the next read or write fails too
	}
	return socket, bufio.NewReadWriter(bufio.NewReader(socket), bufio.NewWriter(socket)), nil
}

// awaitWebSocket waits until a hijacked connection is closed. Many handlers pass it to other goroutines and return.
func (e *exchange) awaitWebSocket() {
	e.lock.Lock()
	socket := e.socket
	e.lock.Unlock()
	if socket != nil {
		<-socket.closed // at the latest by abort, when the invocation times out
	}
}

// send sends the headers if that has not happened yet, and then runs the action.
func (e *exchange) send(action func(http.ResponseWriter) error) error {
	e.WriteHeader(http.StatusOK)
	e.lock.Lock()
	defer e.lock.Unlock()
	e.isWriting.Store(true)
	defer e.isWriting.Store(false)
	if e.isAborted.Load() {
		return http.ErrHandlerTimeout
	}
	if e.socket != nil {
		return http.ErrHijacked
	}
	writer := e.request.writer
	if !e.begun {
		e.begun = true
		filterHeaders(e.head, e.request.admitted)
		maps.Copy(writer.Header(), e.head)
		writer.WriteHeader(e.status)
	}
	return action(writer)
}

// end completes the response with its trailers, unless the client has disconnected before it began.
func (e *exchange) end() {
	if e.request.isAbandoned() && e.head == nil {
		return
	}
	_ = e.send(func(writer http.ResponseWriter) error { // fails only after the timeout or Hijack
		declared := strings.Split(strings.ReplaceAll(strings.Join(e.head["Trailer"], ","), " ", ""), ",")
		for name, values := range e.header {
			isDeclared := slices.ContainsFunc(declared, func(other string) bool { return strings.EqualFold(name, other) })
			if isDeclared || strings.HasPrefix(name, http.TrailerPrefix) {
				writer.Header()[name] = values
			}
		}
		return http.NewResponseController(writer).SetWriteDeadline(time.Now().Add(writeTimeout))
	})
}

// abort blocks further writes, closes a WebSocket and returns the progress of the response. It is safe for concurrent
// use.
func (e *exchange) abort() (status int, begun bool) {
	e.isAborted.Store(true)
	if e.isWriting.Load() {
		_ = http.NewResponseController(e.request.writer).SetWriteDeadline(time.Now())
	}
	e.lock.Lock()
	defer e.lock.Unlock()
	if e.socket != nil {
		_ = e.socket.Close()
		return cmp.Or(int(e.socket.status.Load()), statusClientClosedRequest), true
	}
	return e.status, e.begun
}

// isEventStream reports whether the response is open-ended. A stream in response to POST has an end, and can miss it.
func (e *exchange) isEventStream() bool {
	e.lock.Lock()
	defer e.lock.Unlock()
	return e.begun && e.request.method == http.MethodGet && strings.HasPrefix(strings.ToLower(e.head.Get("Content-Type")), "text/event-stream")
}

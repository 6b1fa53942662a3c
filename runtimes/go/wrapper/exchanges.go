//go:build go1.24

package wrapper

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"
)

const (
	// responseBufferBytes is how much of a response is buffered, so that it can be sent with a Content-Length.
	responseBufferBytes = 32 << 10
	// headBytes is enough for the status line and headers of a typical response.
	headBytes = 256
	// disconnectPollInterval is how often a streaming response checks whether the client has disconnected.
	disconnectPollInterval = 250 * time.Millisecond
)

var (
	errBroken = errors.New("the client disconnected or the invocation timed out")
	errLength = errors.New("the length of the response body does not match Content-Length")
)

// framingHeaders are set by the server, not by the application.
var framingHeaders = map[string]bool{"Connection": true, "Content-Length": true, "Keep-Alive": true, "Transfer-Encoding": true}

// exchange is a web request and its response, which is streamed as the application writes it. It is the application's
// http.ResponseWriter. Without a peer, as for an event, the response is buffered.
type exchange struct {
	request *request
	// call is cancelled at the deadline. cancel cancels the context of the application's request.
	call   context.Context
	cancel func()
	header http.Header
	// head is a snapshot of header from when the status was set. It is nil before that.
	head http.Header
	body []byte
	// length is the Content-Length, or -1 if there is none. written counts the bytes sent.
	length, written  int64
	hasBody, chunked bool
	watching         sync.WaitGroup
	// lock guards the fields below, which another goroutine reads on timeout.
	lock                 sync.Mutex
	status               int
	begun, ended, broken bool
}

func newExchange(request *request, c *invocation) *exchange {
	return &exchange{request: request, call: c, cancel: func() {}, header: http.Header{}}
}

// Header implements http.ResponseWriter.
func (e *exchange) Header() http.Header { return e.header }

// WriteHeader implements http.ResponseWriter. It ignores 1xx responses.
func (e *exchange) WriteHeader(status int) {
	if e.head != nil || status >= 100 && status < 200 {
		return
	}
	if status < 200 || status > 599 {
		panic(fmt.Sprintf("the response status is %d; it must be between 200 and 599", status))
	}
	e.head = e.header.Clone()
	isHeadOnly := e.request.method == http.MethodHead || e.request.admitted.isPreflight
	e.hasBody = !isHeadOnly && status != http.StatusNoContent && status != http.StatusNotModified
	e.lock.Lock()
	defer e.lock.Unlock()
	e.status = status
}

// Write implements http.ResponseWriter.
func (e *exchange) Write(chunk []byte) (int, error) {
	e.WriteHeader(http.StatusOK)
	e.body = append(e.body, chunk...)
	if len(e.body) > responseBufferBytes {
		if err := e.FlushError(); err != nil {
			return 0, err
		}
	}
	return len(chunk), nil
}

// Flush implements http.Flusher.
func (e *exchange) Flush() { _ = e.FlushError() }

// FlushError sends the buffered data. http.ResponseController calls it.
func (e *exchange) FlushError() error { return e.send(false) }

// end sends the rest of the response. A disconnected client is not an error.
func (e *exchange) end() error {
	if err := e.send(true); !errors.Is(err, errBroken) {
		return err
	}
	return nil
}

// abort blocks further writes and returns the progress of the response. It is safe for concurrent use.
func (e *exchange) abort() (status int, begun, complete bool) {
	e.lock.Lock()
	defer e.lock.Unlock()
	complete, e.broken = e.ended && !e.broken, true
	return e.status, e.begun, complete
}

func (e *exchange) send(isFinal bool) error {
	e.WriteHeader(http.StatusOK)
	if _, declared := e.head["Content-Type"]; !declared && !e.begun && len(e.body) > 0 {
		e.head.Set("Content-Type", http.DetectContentType(e.body))
	}
	peer := e.request.peer
	if peer == nil {
		return nil
	}
	var head []byte
	if !e.begun {
		head = e.buildHead(isFinal)
	}
	framed, err := e.frame(head, isFinal)
	if err != nil {
		return err
	}
	e.lock.Lock()
	e.broken = e.broken || e.call.Err() != nil
	broken := e.broken
	e.begun, e.ended = e.begun || !broken, isFinal
	e.lock.Unlock()
	if !broken {
		peer.extendWriteDeadline()
		_, err = peer.TCPConn.Write(framed)
	}
	if broken || err != nil {
		e.abort()
		e.cancel()
		return errBroken
	}
	if head != nil && !isFinal {
		e.watchDisconnect(peer)
	}
	return nil
}

// watchDisconnect cancels the request's context when the client of a stream disconnects. It reads from the connection,
// so the next request must wait for `watching`.
func (e *exchange) watchDisconnect(peer *connection) {
	ended, cancel := e.request.head.Context().Done(), e.cancel
	e.watching.Add(1)
	go func() {
		defer e.watching.Done()
		for {
			select {
			case <-ended:
				return
			case <-time.After(disconnectPollInterval):
				if peer.isDisconnected() {
					cancel()
				}
			}
		}
	}()
}

// buildHead returns the status line and headers. isFinal is true if the body is complete.
func (e *exchange) buildHead(isFinal bool) []byte {
	filterHeaders(e.head, e.request.admitted)
	e.length = -1
	if declared := e.head["Content-Length"]; len(declared) > 0 {
		if length, err := strconv.ParseInt(declared[0], 10, 64); err == nil && length >= 0 {
			e.length = length
		}
	}
	head := response{header: statusLine(make([]byte, 0, headBytes+len(e.body)), e.status)}
	switch {
	case e.length >= 0:
		head.set("Content-Length", strconv.FormatInt(e.length, 10))
	case !e.hasBody:
	case isFinal:
		head.set("Content-Length", strconv.Itoa(len(e.body)))
	case !e.request.last: // otherwise closing the connection ends the body, because HTTP/1.0 has no chunks
		e.chunked = true
		head.set("Transfer-Encoding", "chunked")
	}
	if e.request.last {
		head.set("Connection", "close")
	}
	if len(e.head["Date"]) == 0 {
		head.set("Date", dateHeader(time.Now()))
	}
	buffer := bytes.NewBuffer(head.header)
	_ = e.head.WriteSubset(buffer, framingHeaders) // omits headers that would break the framing
	return append(buffer.Bytes(), "\r\n"...)
}

// frame appends the buffered body to frameBytes and clears the buffer.
func (e *exchange) frame(frameBytes []byte, isFinal bool) ([]byte, error) {
	chunk := e.body
	e.body = e.body[:0]
	switch {
	case !e.hasBody:
		return frameBytes, nil
	case e.chunked:
		if len(chunk) > 0 {
			frameBytes = fmt.Appendf(frameBytes, "%x\r\n%s\r\n", len(chunk), chunk)
		}
		if isFinal {
			frameBytes = append(frameBytes, "0\r\n\r\n"...)
		}
		return frameBytes, nil
	}
	e.written += int64(len(chunk))
	if e.length >= 0 && (e.written > e.length || isFinal && e.written < e.length) {
		return nil, errLength
	}
	return append(frameBytes, chunk...), nil
}

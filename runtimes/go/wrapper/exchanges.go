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
	// keptBytes is how much of an answer waits for its end, so that it is sent with its length.
	keptBytes = 32 << 10
	// headBytes are enough for the head of a usual answer.
	headBytes = 256
	// callerLook is how late a handler that streams hears that its caller has gone.
	callerLook = 250 * time.Millisecond
)

var (
	errBroken = errors.New("the client disconnected or the invocation timed out")
	errLength = errors.New("the length of the response body does not match Content-Length")
)

// framingHeaders are the server's own.
var framingHeaders = map[string]bool{"Connection": true, "Content-Length": true, "Keep-Alive": true, "Transfer-Encoding": true}

// exchange is a request of the web with its answer, which is sent piece by piece as an application makes it. It is the
// application's http.ResponseWriter. Without a peer the answer is kept, as for an event.
type exchange struct {
	request *request
	// call ends when the time is over; cancel ends the context of the application's request.
	call   context.Context
	cancel func()
	header http.Header
	// head is the header as it was when the status was said; nil before.
	head http.Header
	body []byte
	// length is what its Content-Length says, -1 if it has none; written is how much of that was sent.
	length, written  int64
	hasBody, chunked bool
	watching         sync.WaitGroup
	// lock is for the fields below, which another goroutine reads when the time is over.
	lock                 sync.Mutex
	status               int
	begun, ended, broken bool
}

func newExchange(request *request, c *call) *exchange {
	return &exchange{request: request, call: c, cancel: func() {}, header: http.Header{}}
}

// Header implements http.ResponseWriter.
func (e *exchange) Header() http.Header { return e.header }

// WriteHeader implements http.ResponseWriter; answers before the final one are left out.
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
func (e *exchange) Write(piece []byte) (int, error) {
	e.WriteHeader(http.StatusOK)
	e.body = append(e.body, piece...)
	if len(e.body) > keptBytes {
		if err := e.FlushError(); err != nil {
			return 0, err
		}
	}
	return len(piece), nil
}

// Flush implements http.Flusher.
func (e *exchange) Flush() { _ = e.FlushError() }

// FlushError sends what was written; http.ResponseController looks for it.
func (e *exchange) FlushError() error { return e.send(false) }

// end sends the rest. A caller who has gone is no error.
func (e *exchange) end() error {
	if err := e.send(true); !errors.Is(err, errBroken) {
		return err
	}
	return nil
}

// takeAway lets the application send nothing more, from any goroutine, and returns how far the answer has come.
func (e *exchange) takeAway() (status int, begun, whole bool) {
	e.lock.Lock()
	defer e.lock.Unlock()
	whole, e.broken = e.ended && !e.broken, true
	return e.status, e.begun, whole
}

func (e *exchange) send(last bool) error {
	e.WriteHeader(http.StatusOK)
	if _, said := e.head["Content-Type"]; !said && !e.begun && len(e.body) > 0 {
		e.head.Set("Content-Type", http.DetectContentType(e.body))
	}
	peer := e.request.peer
	if peer == nil {
		return nil
	}
	var head []byte
	if !e.begun {
		head = e.framedHead(last)
	}
	whole, err := e.framed(head, last)
	if err != nil {
		return err
	}
	e.lock.Lock()
	e.broken = e.broken || e.call.Err() != nil
	broken := e.broken
	e.begun, e.ended = e.begun || !broken, last
	e.lock.Unlock()
	if !broken {
		peer.extendWriting()
		_, err = peer.TCPConn.Write(whole)
	}
	if broken || err != nil {
		e.takeAway()
		e.cancel()
		return errBroken
	}
	if head != nil && !last {
		e.watch(peer)
	}
	return nil
}

// watch ends the request's context when the caller of a stream has gone. It reads from the connection, so the next request
// has to wait for `watching`.
func (e *exchange) watch(peer *connection) {
	ended, cancel := e.request.head.Context().Done(), e.cancel
	e.watching.Add(1)
	go func() {
		defer e.watching.Done()
		for {
			select {
			case <-ended:
				return
			case <-time.After(callerLook):
				if peer.gone() {
					cancel()
				}
			}
		}
	}()
}

// framedHead returns the head; last says that the body is whole.
func (e *exchange) framedHead(last bool) []byte {
	filterHeaders(e.head, e.request.admitted)
	e.length = -1
	if said := e.head["Content-Length"]; len(said) > 0 {
		if length, err := strconv.ParseInt(said[0], 10, 64); err == nil && length >= 0 {
			e.length = length
		}
	}
	head := response{header: statusLine(make([]byte, 0, headBytes+len(e.body)), e.status)}
	switch {
	case e.length >= 0:
		head.set("Content-Length", strconv.FormatInt(e.length, 10))
	case !e.hasBody:
	case last:
		head.set("Content-Length", strconv.Itoa(len(e.body)))
	case !e.request.last: // else the end of the connection is that of the body: HTTP/1.0 has no chunks
		e.chunked = true
		head.set("Transfer-Encoding", "chunked")
	}
	if e.request.last {
		head.set("Connection", "close")
	}
	if len(e.head["Date"]) == 0 {
		head.set("Date", date(time.Now()))
	}
	whole := bytes.NewBuffer(head.header)
	_ = e.head.WriteSubset(whole, framingHeaders) // which leaves out what would break the framing
	return append(whole.Bytes(), "\r\n"...)
}

// framed takes what was written, and returns it behind the bytes given.
func (e *exchange) framed(before []byte, last bool) ([]byte, error) {
	piece := e.body
	e.body = e.body[:0]
	switch {
	case !e.hasBody:
		return before, nil
	case e.chunked:
		if len(piece) > 0 {
			before = fmt.Appendf(before, "%x\r\n%s\r\n", len(piece), piece)
		}
		if last {
			before = append(before, "0\r\n\r\n"...)
		}
		return before, nil
	}
	e.written += int64(len(piece))
	if e.length >= 0 && (e.written > e.length || last && e.written < e.length) {
		return nil, errLength
	}
	return append(before, piece...), nil
}

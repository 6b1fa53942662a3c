//go:build go1.24

package wrapper

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const maxHeadBytes = 32 << 10

// headEnds are the terminators of a request head. Some clients omit the CR.
var headEnds = [][]byte{[]byte("\r\n\r\n"), []byte("\n\n")}

// request has no body until readBody.
type request struct {
	method, path string
	header       http.Header
	body         []byte
	// last is true if the client wants the connection closed after the response.
	last bool
	peer *connection
	// head is the request as parsed by net/http.
	head     *http.Request
	admitted admission
}

// admission holds the conditions on which a request is served, decided on its headers.
type admission struct {
	// sharedDomain is the domain that the response must not set cookies for; empty: none.
	sharedDomain string
	// addressHeader is the header in which a trusted gateway puts the client's address; empty: none.
	addressHeader string
	// isPreflight marks an unauthenticated CORS preflight: only the status and CORS headers of the response are sent.
	isPreflight bool
	// verify checks the body, and returns the rejection if it is not authentic; nil: no check is needed.
	verify func(body []byte) *response
}

// rawPath returns the path as it was sent.
func (r *request) rawPath() string { return cmp.Or(r.head.URL.EscapedPath(), "/") }

// remoteAddress returns the client's address and port.
func (r *request) remoteAddress() string {
	if r.peer == nil {
		return "127.0.0.1:0"
	}
	return clientAddress(r.header, r.peer.address, r.admitted.addressHeader)
}

// response is an HTTP response without framing.
type response struct {
	status int
	// header holds the header lines, each terminated by CRLF.
	header []byte
	body   []byte
	// last is true if the connection closes after this response.
	last bool
	// isSent is true if the application has already sent the response.
	isSent bool
}

// set adds a header.
func (r *response) set(name, value string) {
	if strings.ContainsAny(value, "\r\n") {
		value = strings.NewReplacer("\r", " ", "\n", " ").Replace(value)
	}
	r.header = append(append(append(append(r.header, name...), ": "...), value...), "\r\n"...)
}

// badRequest is the reason for rejecting a request, with the response status.
type badRequest struct {
	status  int
	message string
}

func (b *badRequest) Error() string { return b.message }

// uniqueHeaders affect how a request is handled and must not be repeated.
var uniqueHeaders = map[string]bool{
	"Authorization": true, "Content-Encoding": true, "Content-Type": true, "Expect": true, "X-Correlation-Id": true,
}

// connection is a client connection.
type connection struct {
	*net.TCPConn
	reader  *bufio.Reader
	address string
	// idle is true between requests.
	idle atomic.Bool
	// remaining is how many more bytes may be read.
	remaining       int
	readBy, writeBy time.Time
	// inHead is true while a request head is being read.
	inHead bool
}

// Read reads what the peer sends, up to the limit of a request's head.
func (c *connection) Read(buffer []byte) (int, error) {
	if c.remaining <= 0 {
		return 0, &badRequest{http.StatusRequestHeaderFieldsTooLarge, "the request headers are too large"}
	}
	if c.inHead && !c.readBy.IsZero() { // the head spans several reads
		c.readBy = time.Time{}
		_ = c.SetReadDeadline(time.Now().Add(headTimeout))
	}
	count, err := c.TCPConn.Read(buffer[:min(c.remaining, len(buffer))])
	c.remaining -= count
	return count, err
}

// awaitRequest waits for the next request. It returns false if there is none.
func (c *connection) awaitRequest(draining *atomic.Bool) bool {
	c.extendReadDeadline()
	c.remaining = maxHeadBytes
	c.idle.Store(true)
	if draining.Load() {
		return false
	}
	_, err := c.reader.Peek(1)
	c.idle.Store(false)
	c.extendReadDeadline() // a request gets the full timeout, however long the connection was idle
	return err == nil
}

// isDisconnected reports whether the client closed the connection. It blocks for a millisecond if it is still open.
func (c *connection) isDisconnected() bool {
	c.readBy = time.Time{}
	_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := c.reader.Peek(1)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// extendReadDeadline resets the read timeout at most once a second, because a timer per request is expensive.
func (c *connection) extendReadDeadline() {
	if now := time.Now(); c.readBy.Sub(now) < readTimeout-time.Second {
		c.readBy = now.Add(readTimeout)
		_ = c.SetReadDeadline(c.readBy)
	}
}

// readHead reads the next request without its body. The error is a *badRequest unless the client disconnected.
func (c *connection) readHead(maxBody int64) (*request, error) {
	c.inHead = true
	// Some clients send CRLF after a body.
	for next, _ := c.reader.Peek(2); string(next) == "\r\n"; next, _ = c.reader.Peek(2) {
		_, _ = c.reader.Discard(2)
	}
	rawHead := c.awaitHead()
	head, err := http.ReadRequest(c.reader)
	c.inHead = false
	if err != nil {
		return nil, classifyReadError(err)
	}
	c.remaining = math.MaxInt
	if c.readBy.IsZero() {
		c.extendReadDeadline()
	}
	if err := checkHead(head, rawHead, maxBody); err != nil {
		return nil, err
	}
	last := head.Close || !head.ProtoAtLeast(1, 1) || head.ContentLength < 0 && rawHead == nil
	return &request{method: head.Method, path: cmp.Or(head.URL.Path, "/"), header: head.Header, last: last, peer: c, head: head}, nil
}

// readBody completes a request. `unverified` counts the bytes of all bodies whose signature is not checked yet.
// The error is as for readHead.
func (c *connection) readBody(request *request, maxBody int64, unverified *atomic.Int64) (err error) {
	head := request.head
	if head.Header["Expect"] != nil && head.ContentLength != 0 && head.ProtoAtLeast(1, 1) {
		if _, err := c.TCPConn.Write([]byte("HTTP/1.1 100 Continue\r\n\r\n")); err != nil {
			return err
		}
	}
	source, length := io.Reader(head.Body), head.ContentLength
	if request.admitted.verify != nil {
		c.readBy = time.Time{}
		_ = c.SetReadDeadline(time.Now().Add(unverifiedBodyTimeout))
		counted := &unverifiedBody{source: source, total: unverified, limit: unverifiedBodies * maxBody}
		defer counted.release()
		source, length = counted, -1 // an announced length must not reserve memory
	}
	if request.body, err = readLimited(source, length, maxBody); err != nil {
		return classifyReadError(err)
	}
	return nil
}

// unverifiedBody counts what is read from a body, and fails when all such bodies take too much memory.
type unverifiedBody struct {
	source      io.Reader
	total       *atomic.Int64
	size, limit int64
}

func (u *unverifiedBody) Read(buffer []byte) (int, error) {
	count, err := u.source.Read(buffer)
	u.size += int64(count)
	if total := u.total.Add(int64(count)); total > u.limit && u.size > smallBodyBytes {
		return count, &badRequest{http.StatusServiceUnavailable, "too many large signed requests are arriving; retry later"}
	}
	return count, err
}

func (u *unverifiedBody) release() { u.total.Add(-u.size) }

// awaitHead peeks at the raw request head. It returns nil if the head does not fit the reader's buffer.
func (c *connection) awaitHead() []byte {
	for {
		rawHead, _ := c.reader.Peek(c.reader.Buffered())
		for _, end := range headEnds {
			if at := bytes.Index(rawHead, end); at >= 0 {
				return rawHead[:at]
			}
		}
		if _, err := c.reader.Peek(len(rawHead) + 1); err != nil {
			return nil
		}
	}
}

// classifyReadError converts a read error to a *badRequest, unless the connection is broken.
func classifyReadError(err error) error {
	var (
		rejection *badRequest
		netErr    *net.OpError
	)
	switch {
	case errors.As(err, &rejection):
		return rejection
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &badRequest{http.StatusRequestTimeout, "the request did not arrive in time"}
	case errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &netErr):
		return err
	case strings.HasPrefix(err.Error(), "unsupported transfer encoding"):
		return &badRequest{http.StatusNotImplemented, "only chunked transfer encoding is supported"}
	}
	return &badRequest{http.StatusBadRequest, "malformed HTTP request: " + err.Error()}
}

// checkHead rejects unsupported requests and joins repeated headers. rawHead may be nil. It is needed because
// http.ReadRequest hides an empty Host, and a Content-Length on a chunked request, which allows request smuggling.
func checkHead(head *http.Request, rawHead []byte, maxBody int64) error {
	for name, values := range head.Header {
		if strings.IndexByte(name, ' ') >= 0 {
			return &badRequest{http.StatusBadRequest, "a header is not in the form `name: value`"}
		}
		if len(values) < 2 {
			continue
		}
		if uniqueHeaders[name] || strings.HasPrefix(name, "Ce-") {
			return &badRequest{http.StatusBadRequest, "the header " + strings.ToLower(name) + " is duplicated"}
		}
		separator := ", "
		if name == "Cookie" {
			separator = "; "
		}
		head.Header[name] = []string{strings.Join(values, separator)}
	}
	switch expected := head.Header.Get("Expect"); {
	case head.ProtoMajor != 1:
		return &badRequest{http.StatusHTTPVersionNotSupported, head.Proto + " is not supported; use HTTP/1.1 or HTTP/1.0"}
	case head.ContentLength < 0 && hasHeader(rawHead, "content-length"):
		return &badRequest{http.StatusBadRequest, "Transfer-Encoding and Content-Length are mutually exclusive"}
	case head.Host == "" && head.ProtoMinor > 0 && !hasHeader(rawHead, "host"):
		return &badRequest{http.StatusBadRequest, "the Host header is missing"}
	case strings.Contains(head.Host, " "):
		return &badRequest{http.StatusBadRequest, "the Host header is invalid"}
	case expected != "" && !strings.EqualFold(expected, "100-continue"):
		return &badRequest{http.StatusExpectationFailed, "only Expect: 100-continue is supported"}
	case head.ContentLength > maxBody:
		return tooLarge(maxBody)
	}
	return nil
}

func hasHeader(head []byte, name string) bool {
	return bytes.Contains(bytes.ToLower(head), []byte("\n"+name+":"))
}

func tooLarge(maxBody int64) error {
	return &badRequest{http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is larger than %d bytes", maxBody)}
}

// readLimited reads a body. length is -1 if it is unknown.
func readLimited(source io.Reader, length, limit int64) ([]byte, error) {
	if length >= 0 {
		body := make([]byte, length)
		_, err := io.ReadFull(source, body)
		return body, err
	}
	body, err := io.ReadAll(io.LimitReader(source, limit+1))
	if int64(len(body)) > limit {
		err = tooLarge(limit)
	}
	return body, err
}

var lastDate atomic.Pointer[cachedTime]

// dateHeader formats a time for the Date header. The result is cached for one second.
func dateHeader(now time.Time) string {
	last := lastDate.Load()
	if last == nil || last.unix != now.Unix() {
		last = &cachedTime{now.Unix(), now.UTC().Format(http.TimeFormat)}
		lastDate.Store(last)
	}
	return last.text
}

// extendWriteDeadline resets the write timeout at most once a second.
func (c *connection) extendWriteDeadline() {
	if now := time.Now(); c.writeBy.Sub(now) < writeTimeout-time.Second {
		c.writeBy = now.Add(writeTimeout)
		_ = c.SetWriteDeadline(c.writeBy)
	}
}

func statusLine(line []byte, status int) []byte {
	line = strconv.AppendInt(append(line, "HTTP/1.1 "...), int64(status), 10)
	return append(append(append(line, ' '), http.StatusText(status)...), "\r\n"...)
}

// write sends a response.
func (c *connection) write(resp *response, withBody bool) error {
	if resp.isSent {
		return nil
	}
	c.extendWriteDeadline()
	header := append(append(resp.header, "Date: "...), dateHeader(time.Now())...)
	header = strconv.AppendInt(append(header, "\r\nContent-Length: "...), int64(len(resp.body)), 10)
	if resp.last {
		header = append(header, "\r\nConnection: close"...)
	}
	chunks := net.Buffers{statusLine(make([]byte, 0, 32), resp.status), append(header, "\r\n\r\n"...)}
	if withBody {
		chunks = append(chunks, resp.body)
	}
	_, err := chunks.WriteTo(c.TCPConn)
	return err
}

// rejectUnreadable responds to a request that could not be read, unless the client disconnected.
func (c *connection) rejectUnreadable(err error) {
	var rejection *badRequest
	if !errors.As(err, &rejection) {
		return
	}
	logger("wrapper.server").Info("a request was rejected", "status", rejection.status, "error", rejection.message)
	resp := &response{status: rejection.status, body: []byte(rejection.message + "\n")}
	resp.set("Content-Type", "text/plain; charset=utf-8")
	c.reject(resp, true)
}

// reject sends the final response, then discards further input so that the client can read it.
func (c *connection) reject(resp *response, withBody bool) {
	resp.last = true
	if c.write(resp, withBody) != nil || c.CloseWrite() != nil {
		return
	}
	rest := make([]byte, 32<<10)
	for start := time.Now(); time.Since(start) < lingerTimeout; {
		_ = c.SetReadDeadline(time.Now().Add(lingerIdle))
		if _, err := c.TCPConn.Read(rest); err != nil {
			return
		}
	}
}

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

// headEnds are the ends of a head; some write lines without CR.
var headEnds = [][]byte{[]byte("\r\n\r\n"), []byte("\n\n")}

// request has no body until readBody.
type request struct {
	method, path string
	header       http.Header
	body         []byte
	// last says that the peer wants no other answer over this connection.
	last bool
	peer *connection
	// head is the request as net/http has read it.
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

// remote returns the address and port of who asks.
func (r *request) remote() string {
	if r.peer == nil {
		return "127.0.0.1:0"
	}
	return clientAddress(r.header, r.peer.address, r.admitted.addressHeader)
}

// response is an answer without its framing.
type response struct {
	status int
	// header has lines, each with its end.
	header []byte
	body   []byte
	// last says that the connection ends with it.
	last bool
	// isSent says that the application has sent it by itself.
	isSent bool
}

// set adds a header.
func (r *response) set(name, value string) {
	if strings.ContainsAny(value, "\r\n") {
		value = strings.NewReplacer("\r", " ", "\n", " ").Replace(value)
	}
	r.header = append(append(append(append(r.header, name...), ": "...), value...), "\r\n"...)
}

// badRequest is the reason why a request cannot be served, with the status of its answer.
type badRequest struct {
	status  int
	message string
}

func (b *badRequest) Error() string { return b.message }

// singleHeaders decide something and may come once.
var singleHeaders = map[string]bool{
	"Authorization": true, "Content-Encoding": true, "Content-Type": true, "Expect": true, "X-Correlation-Id": true,
}

// connection is one peer.
type connection struct {
	*net.TCPConn
	reader  *bufio.Reader
	address string
	// idle says that no request has begun.
	idle atomic.Bool
	// left is how many more bytes are read.
	left            int
	readBy, writeBy time.Time
	// inHead says that a request's head has begun and is not complete.
	inHead bool
}

// Read reads what the peer sends, up to the limit of a request's head.
func (c *connection) Read(into []byte) (int, error) {
	if c.left <= 0 {
		return 0, &badRequest{http.StatusRequestHeaderFieldsTooLarge, "the request headers are too large"}
	}
	if c.inHead && !c.readBy.IsZero() { // the head comes in several pieces
		c.readBy = time.Time{}
		_ = c.SetReadDeadline(time.Now().Add(headTimeout))
	}
	count, err := c.TCPConn.Read(into[:min(c.left, len(into))])
	c.left -= count
	return count, err
}

// awaitRequest waits until the next request begins; false: there is none.
func (c *connection) awaitRequest(draining *atomic.Bool) bool {
	c.extendReading()
	c.left = maxHeadBytes
	c.idle.Store(true)
	if draining.Load() {
		return false
	}
	_, err := c.reader.Peek(1)
	c.idle.Store(false)
	c.extendReading() // a request has the whole time, however long its connection was idle
	return err == nil
}

// gone says whether the peer has ended the connection; finding that it has not takes a millisecond.
func (c *connection) gone() bool {
	c.readBy = time.Time{}
	_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := c.reader.Peek(1)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// extendReading gives the peer the whole time to send. A timer for each call would cost more than being a second late.
func (c *connection) extendReading() {
	if now := time.Now(); c.readBy.Sub(now) < readTimeout-time.Second {
		c.readBy = now.Add(readTimeout)
		_ = c.SetReadDeadline(c.readBy)
	}
}

// readHead returns the request that has begun, without its body. The error is a *badRequest unless the peer is gone.
func (c *connection) readHead(maxBody int64) (*request, error) {
	c.inHead = true
	for next, _ := c.reader.Peek(2); string(next) == "\r\n"; next, _ = c.reader.Peek(2) { // so some clients end a body
		_, _ = c.reader.Discard(2)
	}
	came := c.awaitHead()
	head, err := http.ReadRequest(c.reader)
	c.inHead = false
	if err != nil {
		return nil, unread(err)
	}
	c.left = math.MaxInt
	if c.readBy.IsZero() {
		c.extendReading()
	}
	if err := checkHead(head, came, maxBody); err != nil {
		return nil, err
	}
	last := head.Close || !head.ProtoAtLeast(1, 1) || head.ContentLength < 0 && came == nil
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
	if request.body, err = bodyOf(source, length, maxBody); err != nil {
		return unread(err)
	}
	return nil
}

// unverifiedBody counts what is read from a body, and fails when all such bodies take too much memory.
type unverifiedBody struct {
	source      io.Reader
	total       *atomic.Int64
	size, limit int64
}

func (u *unverifiedBody) Read(into []byte) (int, error) {
	count, err := u.source.Read(into)
	u.size += int64(count)
	if total := u.total.Add(int64(count)); total > u.limit && u.size > smallBodyBytes {
		return count, &badRequest{http.StatusServiceUnavailable, "too many large signed requests are arriving; retry later"}
	}
	return count, err
}

func (u *unverifiedBody) release() { u.total.Add(-u.size) }

// awaitHead returns the bytes of a request's head before they are read, nil if the reader's buffer cannot hold them all.
func (c *connection) awaitHead() []byte {
	for {
		came, _ := c.reader.Peek(c.reader.Buffered())
		for _, end := range headEnds {
			if at := bytes.Index(came, end); at >= 0 {
				return came[:at]
			}
		}
		if _, err := c.reader.Peek(len(came) + 1); err != nil {
			return nil
		}
	}
}

// unread returns why a request could not be read.
func unread(err error) error {
	var (
		refused *badRequest
		broken  *net.OpError
	)
	switch {
	case errors.As(err, &refused):
		return refused
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &badRequest{http.StatusRequestTimeout, "the request did not arrive in time"}
	case errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &broken):
		return err
	case strings.HasPrefix(err.Error(), "unsupported transfer encoding"):
		return &badRequest{http.StatusNotImplemented, "only chunked transfer encoding is supported"}
	}
	return &badRequest{http.StatusBadRequest, "malformed HTTP request: " + err.Error()}
}

// checkHead refuses what is not served, and joins headers that came in several pieces. `came` are the head's bytes, if
// they are known: http.ReadRequest does not tell whether a chunked request had a length, too, which smuggles requests past
// proxies, and whether there was an empty Host.
func checkHead(head *http.Request, came []byte, maxBody int64) error {
	for name, values := range head.Header {
		if strings.IndexByte(name, ' ') >= 0 {
			return &badRequest{http.StatusBadRequest, "a header is not in the form `name: value`"}
		}
		if len(values) < 2 {
			continue
		}
		if singleHeaders[name] || strings.HasPrefix(name, "Ce-") {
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
	case head.ContentLength < 0 && hasHeader(came, "content-length"):
		return &badRequest{http.StatusBadRequest, "Transfer-Encoding and Content-Length are mutually exclusive"}
	case head.Host == "" && head.ProtoMinor > 0 && !hasHeader(came, "host"):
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

// bodyOf reads a body; length is -1 if it is not known.
func bodyOf(source io.Reader, length, limit int64) ([]byte, error) {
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

var lastDate atomic.Pointer[written]

// date returns a time as the header Date has it; it is kept for its second, as in logs.
func date(now time.Time) string {
	last := lastDate.Load()
	if last == nil || last.unix != now.Unix() {
		last = &written{now.Unix(), now.UTC().Format(http.TimeFormat)}
		lastDate.Store(last)
	}
	return last.text
}

// extendWriting gives the peer the whole time to take what is sent, as extendReading does.
func (c *connection) extendWriting() {
	if now := time.Now(); c.writeBy.Sub(now) < writeTimeout-time.Second {
		c.writeBy = now.Add(writeTimeout)
		_ = c.SetWriteDeadline(c.writeBy)
	}
}

func statusLine(line []byte, status int) []byte {
	line = strconv.AppendInt(append(line, "HTTP/1.1 "...), int64(status), 10)
	return append(append(append(line, ' '), http.StatusText(status)...), "\r\n"...)
}

// write sends an answer.
func (c *connection) write(answer *response, withBody bool) error {
	if answer.isSent {
		return nil
	}
	c.extendWriting()
	header := append(append(answer.header, "Date: "...), date(time.Now())...)
	header = strconv.AppendInt(append(header, "\r\nContent-Length: "...), int64(len(answer.body)), 10)
	if answer.last {
		header = append(header, "\r\nConnection: close"...)
	}
	pieces := net.Buffers{statusLine(make([]byte, 0, 32), answer.status), append(header, "\r\n\r\n"...)}
	if withBody {
		pieces = append(pieces, answer.body)
	}
	_, err := pieces.WriteTo(c.TCPConn)
	return err
}

// refuse answers a request that could not be read, unless the peer is gone.
func (c *connection) refuse(err error) {
	var why *badRequest
	if !errors.As(err, &why) {
		return
	}
	logger("wrapper.server").Info("a request was rejected", "status", why.status, "error", why.message)
	answer := &response{status: why.status, body: []byte(why.message + "\n")}
	answer.set("Content-Type", "text/plain; charset=utf-8")
	c.reject(answer, true)
}

// reject sends the last response, and discards what the peer still sends so that it gets to read it.
func (c *connection) reject(answer *response, withBody bool) {
	answer.last = true
	if c.write(answer, withBody) != nil || c.CloseWrite() != nil {
		return
	}
	rest := make([]byte, 32<<10)
	for began := time.Now(); time.Since(began) < lingerTimeout; {
		_ = c.SetReadDeadline(time.Now().Add(lingerIdle))
		if _, err := c.TCPConn.Read(rest); err != nil {
			return
		}
	}
}

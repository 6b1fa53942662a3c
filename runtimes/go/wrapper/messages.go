//go:build go1.24

package wrapper

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Requests with buffered bodies, and the responses that the wrapper itself sends.

const (
	// unverifiedBodyTimeout is for a body whose signature can be checked only at its end.
	unverifiedBodyTimeout = 10 * time.Second
	// unverifiedBodies: all such bodies together may take as much memory as this many of the largest size.
	unverifiedBodies = 4
	// smallBodyBytes are read even when that memory is used up, so that large bodies cannot block small ones.
	smallBodyBytes = 64 << 10
)

// uniqueHeaders affect how a request is handled and must not be repeated.
var uniqueHeaders = map[string]bool{
	"Authorization": true, "Content-Encoding": true, "Content-Type": true, "Expect": true, "X-Correlation-Id": true,
}

// request has no body until bodyReader.read.
type request struct {
	method, path string
	// header has one value for each name. Applications get head.Header, where repeated headers are separate.
	header   http.Header
	body     []byte
	head     *http.Request
	writer   http.ResponseWriter
	admitted admission
}

// admission holds the conditions on which a request is served, decided on its headers.
type admission struct {
	// sharedDomain is the domain that the response must not set cookies for; empty: none.
	sharedDomain string
	// isPreflight marks an unauthenticated CORS preflight: only the status and CORS headers of the response are sent.
	isPreflight bool
	// verify checks the body, and returns the rejection if it is not authentic; nil: no check is needed.
	verify func(body []byte) *response
}

// newRequest checks a request's headers. The error is a *badRequest.
func newRequest(writer http.ResponseWriter, head *http.Request, maxBody int64) (*request, error) {
	if cookies := head.Header["Cookie"]; len(cookies) > 1 {
		head.Header.Set("Cookie", strings.Join(cookies, "; "))
	}
	header := maps.Clone(head.Header)
	for name, values := range header {
		if len(values) < 2 {
			continue
		}
		if uniqueHeaders[name] || strings.HasPrefix(name, "Ce-") {
			return nil, &badRequest{http.StatusBadRequest, "the header " + strings.ToLower(name) + " is duplicated"}
		}
		header[name] = []string{strings.Join(values, ", ")}
	}
	if head.ContentLength > maxBody {
		return nil, tooLarge(maxBody)
	}
	return &request{method: head.Method, path: cmp.Or(head.URL.Path, "/"), header: header, head: head, writer: writer}, nil
}

// setHeader replaces a header, for the wrapper and for the application. An empty value removes it.
func (r *request) setHeader(name, value string) {
	for _, header := range []http.Header{r.header, r.head.Header} {
		if header.Del(name); value != "" {
			header.Set(name, value)
		}
	}
}

// rawPath returns the path as it was sent.
func (r *request) rawPath() string { return cmp.Or(r.head.URL.EscapedPath(), "/") }

// isAbandoned reports whether the client has disconnected.
func (r *request) isAbandoned() bool { return r.head.Context().Err() != nil }

// badRequest is the reason for rejecting a request, with the response status.
type badRequest struct {
	status  int
	message string
}

func (b *badRequest) Error() string { return b.message }

func tooLarge(maxBody int64) error {
	return &badRequest{http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is larger than %d bytes", maxBody)}
}

// bodyReader reads request bodies within the limits of time and memory.
type bodyReader struct {
	maxBytes int64
	// unverifiedBytes counts the bodies whose signature is not checked yet.
	unverifiedBytes atomic.Int64
}

// read completes a request. The error is a *badRequest unless the client disconnected.
func (b *bodyReader) read(request *request) (err error) {
	source, length, timeout := io.Reader(request.head.Body), request.head.ContentLength, readTimeout
	if length == 0 {
		return nil
	}
	if request.admitted.verify != nil {
		counted := &unverifiedBody{source: source, total: &b.unverifiedBytes, limit: unverifiedBodies * b.maxBytes}
		defer counted.release()
		source, length, timeout = counted, -1, unverifiedBodyTimeout // an announced length must not reserve memory
	}
	controller := http.NewResponseController(request.writer)
	_ = controller.SetReadDeadline(time.Now().Add(timeout))
	if request.body, err = readLimited(source, length, b.maxBytes); err != nil {
		return classifyReadError(err)
	}
	return controller.SetReadDeadline(time.Time{})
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
	}
	return &badRequest{http.StatusBadRequest, "malformed HTTP request: " + err.Error()}
}

// response is a complete HTTP response.
type response struct {
	status int
	header http.Header
	body   []byte
}

// set sets a header.
func (r *response) set(name, value string) {
	if r.header == nil {
		r.header = http.Header{}
	}
	r.header.Set(name, value)
}

func (r *response) writeTo(writer http.ResponseWriter) {
	_ = http.NewResponseController(writer).SetWriteDeadline(time.Now().Add(writeTimeout))
	maps.Copy(writer.Header(), r.header)
	writer.Header().Set("Content-Length", strconv.Itoa(len(r.body)))
	writer.WriteHeader(r.status)
	_, _ = writer.Write(r.body) // a client that has disconnected needs no response
}

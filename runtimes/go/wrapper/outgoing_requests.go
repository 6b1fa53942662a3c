//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Records and replays the HTTP requests that handlers send through http.DefaultTransport.
//
// requestRecorder records requests and their responses. It omits request headers, which may contain credentials. In a
// replay test, requestReplayer sends nothing. It returns the recorded responses and lists the requests in the reply.

// maxRequests limits the requests recorded per invocation.
const maxRequests = 20

// requestRecord is a recorded request. It omits a response body that is too large or was not read.
type requestRecord struct {
	Method      string            `json:"method"`
	URL         string            `json:"url"`
	Body        string            `json:"body"`
	Status      int               `json:"status,omitempty"`
	Headers     map[string]string `json:"headers"`
	Response    any               `json:"answer,omitempty"`
	HasResponse bool              `json:"answered,omitempty"`
}

// outgoing wraps a response body and records what is read from it.
type outgoing struct {
	io.ReadCloser
	record   requestRecord
	lock     *sync.Mutex
	received []byte
	length   int64
	complete bool
}

func (o *outgoing) Read(buffer []byte) (int, error) {
	count, err := o.ReadCloser.Read(buffer)
	o.lock.Lock()
	defer o.lock.Unlock()
	o.received = append(o.received, buffer[:min(count, maxRecordedBytes+1-len(o.received))]...)
	// A decoder stops at the end of its value without reading EOF.
	o.complete = err == io.EOF || int64(len(o.received)) == o.length
	return count, err
}

// requestRecorder attributes a request to the invocation in its context, or else to the only one running.
type requestRecorder struct {
	lock        sync.Mutex
	invocations map[*invocation]bool
	next        http.RoundTripper
}

// startRecordingRequests records the outgoing requests of all later invocations.
func startRecordingRequests() *requestRecorder {
	next := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: 90 * time.Second}
	recorder := &requestRecorder{invocations: map[*invocation]bool{}, next: next}
	intercept(recorder)
	return recorder
}

// intercept redirects the requests of http.DefaultTransport. It does not replace it, because libraries assert its type.
func intercept(transport http.RoundTripper) {
	defer func() { _ = recover() }() // panics if the function's init sent a request, so that HTTP/2 registered https
	if defaultTransport, isTransport := http.DefaultTransport.(*http.Transport); isTransport {
		defaultTransport.TLSNextProto = map[string]func(string, *tls.Conn) http.RoundTripper{}
		defaultTransport.RegisterProtocol("http", transport)
		defaultTransport.RegisterProtocol("https", transport)
	}
}

func (r *requestRecorder) begin(c *invocation) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.invocations[c] = true
}

// end stops recording for an invocation and returns the size of its requests in bytes.
func (r *requestRecorder) end(c *invocation) (size int) {
	r.lock.Lock()
	defer r.lock.Unlock()
	delete(r.invocations, c)
	for _, sent := range c.requests {
		size += len(sent.record.Body) + len(sent.received)
	}
	return size
}

func (r *requestRecorder) records(c *invocation) (requests []*requestRecord) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for _, sent := range c.requests {
		record := sent.record
		if len(sent.received) <= maxRecordedBytes && (sent.complete || json.Valid(sent.received)) {
			record.Response = encodeBody(sent.received)
		}
		requests = append(requests, &record)
	}
	return requests
}

// RoundTrip sends a request and records it.
func (r *requestRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	recorded := &outgoing{record: newRequestRecord(request), lock: &r.lock}
	resp, err := r.next.RoundTrip(request)
	r.lock.Lock()
	defer r.lock.Unlock()
	c, _ := request.Context().Value(invocationKey{}).(*invocation)
	if c == nil && len(r.invocations) == 1 {
		for c = range r.invocations {
		}
	}
	if err != nil || !r.invocations[c] || len(c.requests) == maxRequests || resp.StatusCode == http.StatusSwitchingProtocols {
		return resp, err
	}
	for _, name := range []string{"content-type", "location"} {
		if value := resp.Header.Get(name); value != "" {
			recorded.record.Headers[name] = value
		}
	}
	recorded.record.Status, recorded.length, recorded.complete = resp.StatusCode, resp.ContentLength, resp.ContentLength == 0
	recorded.ReadCloser, resp.Body = resp.Body, recorded
	c.requests = append(c.requests, recorded)
	return resp, nil
}

// newRequestRecord builds the record of a request. It omits a body that can be read only once.
func newRequestRecord(request *http.Request) requestRecord {
	address := *request.URL
	address.User = nil
	record := requestRecord{Method: cmp.Or(request.Method, http.MethodGet), URL: address.String(), Headers: map[string]string{}}
	if request.GetBody != nil {
		if body, err := request.GetBody(); err == nil {
			sent, _ := io.ReadAll(io.LimitReader(body, maxRecordedBytes))
			record.Body = string(sent)
		}
	}
	return record
}

// requestReplayer serves recorded responses in a replay test, whose invocations run one at a time.
type requestReplayer struct {
	invocations    []invocationRecord
	lock           sync.Mutex
	recorded, sent []*requestRecord
}

// newRequestReplayer loads the recorded invocations.
func newRequestReplayer(path string) (*requestReplayer, error) {
	compressed, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	decompressed, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	replayer := &requestReplayer{}
	intercept(replayer)
	return replayer, json.NewDecoder(decompressed).Decode(&replayer.invocations)
}

// wrap returns a responder that selects the recorded invocation and adds its `requests` to the reply.
func (r *requestReplayer) wrap(respond responder) responder {
	return func(incoming *request) *response {
		number, err := strconv.Atoi(incoming.header.Get("X-Trial-Call"))
		if err != nil {
			return respond(incoming)
		}
		r.lock.Lock()
		r.recorded, r.sent = slices.Clone(r.invocations[number].Requests), []*requestRecord{}
		r.lock.Unlock()
		reply := respond(incoming)
		if reply != nil {
			r.lock.Lock()
			defer r.lock.Unlock()
			reply.body = append(reply.body[:len(reply.body)-1], `,"requests":`+jsonText(r.sent)+"}"...)
		}
		return reply
	}
}

// RoundTrip returns the recorded response that best matches the request. The replay test compares the remaining fields.
func (r *requestReplayer) RoundTrip(request *http.Request) (*http.Response, error) {
	record, best, matchIndex := newRequestRecord(request), -1, -1
	baseURL, _, _ := strings.Cut(record.URL, "?")
	r.lock.Lock()
	defer r.lock.Unlock()
	for index, candidate := range r.recorded {
		candidateURL, _, _ := strings.Cut(candidate.URL, "?")
		score := 2*oneIf(candidate.URL == record.URL) + oneIf(candidate.Body == record.Body)
		if candidate.Response != nil && candidate.Method == record.Method && candidateURL == baseURL && score > best {
			best, matchIndex = score, index
		}
	}
	record.HasResponse, r.sent = matchIndex >= 0, append(r.sent, &record)
	if matchIndex < 0 {
		return nil, fmt.Errorf("the replay test has no recorded response for %s %s: %w", record.Method, baseURL, syscall.ECONNREFUSED)
	}
	match := r.recorded[matchIndex]
	// A repeated request gets the next response.
	r.recorded = append(slices.Delete(r.recorded, matchIndex, matchIndex+1), match)
	bodyText, _ := match.Response.(string)
	body := []byte(bodyText)
	if fields, isBytes := match.Response.(map[string]any); isBytes {
		body, _ = base64.StdEncoding.DecodeString(fmt.Sprint(fields["base64"]))
	}
	resp := &http.Response{
		Status: fmt.Sprint(match.Status, " ", http.StatusText(match.Status)), StatusCode: match.Status, Request: request,
		Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
	}
	for name, value := range match.Headers {
		resp.Header.Set(name, value)
	}
	return resp, nil
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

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

// The HTTP requests that calls send by http.DefaultTransport, as clients without a transport of their own do.
//
// keepRequests notes them with their answers, but without their headers, which may hold a key. In a trial `replayed` sends
// none: each gets the answer of its time, and the reply to the call says what was asked.

// maxRequests are kept of one call.
const maxRequests = 20

// keptRequest is a request as it is kept; without an answer that is too long, or was not read.
type keptRequest struct {
	Method   string            `json:"method"`
	URL      string            `json:"url"`
	Body     string            `json:"body"`
	Status   int               `json:"status,omitempty"`
	Headers  map[string]string `json:"headers"`
	Answer   any               `json:"answer,omitempty"`
	Answered bool              `json:"answered,omitempty"`
}

// outgoing reads the body of an answer, and notes what was read.
type outgoing struct {
	io.ReadCloser
	asked    keptRequest
	lock     *sync.Mutex
	received []byte
	length   int64
	whole    bool
}

func (o *outgoing) Read(into []byte) (int, error) {
	count, err := o.ReadCloser.Read(into)
	o.lock.Lock()
	defer o.lock.Unlock()
	o.received = append(o.received, into[:min(count, maxKeptBytes+1-len(o.received))]...)
	// A decoder stops at the end of its value, before that of the body.
	o.whole = err == io.EOF || int64(len(o.received)) == o.length
	return count, err
}

// runningCalls finds the call of a request: by its context, else the only one that runs.
type runningCalls struct {
	lock  sync.Mutex
	calls map[*call]bool
	next  http.RoundTripper
}

// keepRequests has each call note its requests from now on.
func keepRequests() *runningCalls {
	next := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: 90 * time.Second}
	made := &runningCalls{calls: map[*call]bool{}, next: next}
	intercept(made)
	return made
}

// intercept gives the default transport's requests to another. It stays what it is, as libraries assert its type.
func intercept(other http.RoundTripper) {
	defer func() { _ = recover() }() // the function's init has used it, and so HTTP/2 has taken https
	if usual, isUsual := http.DefaultTransport.(*http.Transport); isUsual {
		usual.TLSNextProto = map[string]func(string, *tls.Conn) http.RoundTripper{}
		usual.RegisterProtocol("http", other)
		usual.RegisterProtocol("https", other)
	}
}

func (r *runningCalls) begin(c *call) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.calls[c] = true
}

// end returns the bytes of a call's requests.
func (r *runningCalls) end(c *call) (size int) {
	r.lock.Lock()
	defer r.lock.Unlock()
	delete(r.calls, c)
	for _, each := range c.requests {
		size += len(each.asked.Body) + len(each.received)
	}
	return size
}

func (r *runningCalls) told(c *call) (requests []*keptRequest) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for _, each := range c.requests {
		told := each.asked
		if len(each.received) <= maxKeptBytes && (each.whole || json.Valid(each.received)) {
			told.Answer = keptContent(each.received)
		}
		requests = append(requests, &told)
	}
	return requests
}

// RoundTrip sends a request, and notes it.
func (r *runningCalls) RoundTrip(request *http.Request) (*http.Response, error) {
	noted := &outgoing{asked: askedBy(request), lock: &r.lock}
	answer, err := r.next.RoundTrip(request)
	r.lock.Lock()
	defer r.lock.Unlock()
	c, _ := request.Context().Value(callKey{}).(*call)
	if c == nil && len(r.calls) == 1 {
		for c = range r.calls {
		}
	}
	if err != nil || !r.calls[c] || len(c.requests) == maxRequests || answer.StatusCode == http.StatusSwitchingProtocols {
		return answer, err
	}
	for _, name := range []string{"content-type", "location"} {
		if value := answer.Header.Get(name); value != "" {
			noted.asked.Headers[name] = value
		}
	}
	noted.asked.Status, noted.length, noted.whole = answer.StatusCode, answer.ContentLength, answer.ContentLength == 0
	noted.ReadCloser, answer.Body = answer.Body, noted
	c.requests = append(c.requests, noted)
	return answer, nil
}

// askedBy returns a request as it is kept; without a body that can be read only once.
func askedBy(request *http.Request) keptRequest {
	address := *request.URL
	address.User = nil
	asked := keptRequest{Method: cmp.Or(request.Method, http.MethodGet), URL: address.String(), Headers: map[string]string{}}
	if request.GetBody != nil {
		if body, err := request.GetBody(); err == nil {
			sent, _ := io.ReadAll(io.LimitReader(body, maxKeptBytes))
			asked.Body = string(sent)
		}
	}
	return asked
}

// replayed answers the requests of a trial's calls, which come one at a time.
type replayed struct {
	calls       []keptCall
	lock        sync.Mutex
	kept, asked []*keptRequest
}

// newReplayed reads the calls that were kept.
func newReplayed(path string) (*replayed, error) {
	packed, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	made := &replayed{}
	intercept(made)
	return made, json.NewDecoder(unpacked).Decode(&made.calls)
}

// around returns routes that know which call they answer, and add its `requests` to the reply.
func (r *replayed) around(respond func(*request, func(*response)) *response) func(*request, func(*response)) *response {
	return func(came *request, early func(*response)) *response {
		number, err := strconv.Atoi(came.header.Get("X-Trial-Call"))
		if err != nil {
			return respond(came, early)
		}
		r.lock.Lock()
		r.kept, r.asked = slices.Clone(r.calls[number].Requests), []*keptRequest{}
		r.lock.Unlock()
		reply := respond(came, early)
		if reply != nil {
			r.lock.Lock()
			defer r.lock.Unlock()
			reply.body = append(reply.body[:len(reply.body)-1], `,"requests":`+jsonText(r.asked)+"}"...)
		}
		return reply
	}
}

// RoundTrip answers a request as it was answered in its time. What else it says is compared by the trial.
func (r *replayed) RoundTrip(request *http.Request) (*http.Response, error) {
	asked, best, found := askedBy(request), -1, -1
	place, _, _ := strings.Cut(asked.URL, "?")
	r.lock.Lock()
	defer r.lock.Unlock()
	for index, one := range r.kept {
		own, _, _ := strings.Cut(one.URL, "?")
		likeness := 2*oneIf(one.URL == asked.URL) + oneIf(one.Body == asked.Body)
		if one.Answer != nil && one.Method == asked.Method && own == place && likeness > best {
			best, found = likeness, index
		}
	}
	asked.Answered, r.asked = found >= 0, append(r.asked, &asked)
	if found < 0 {
		return nil, fmt.Errorf("the replay test has no recorded response for %s %s: %w", asked.Method, place, syscall.ECONNREFUSED)
	}
	kept := r.kept[found]
	r.kept = append(slices.Delete(r.kept, found, found+1), kept) // who asks again gets the next answer
	said, _ := kept.Answer.(string)
	body := []byte(said)
	if fields, isBytes := kept.Answer.(map[string]any); isBytes {
		body, _ = base64.StdEncoding.DecodeString(fmt.Sprint(fields["base64"]))
	}
	answer := &http.Response{
		Status: fmt.Sprint(kept.Status, " ", http.StatusText(kept.Status)), StatusCode: kept.Status, Request: request,
		Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
	}
	for name, value := range kept.Headers {
		answer.Header.Set(name, value)
	}
	return answer, nil
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

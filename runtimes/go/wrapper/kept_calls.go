//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// A sample of the calls with event and answer: people look them up, and new code is tried on them. Limits and format are
// the Python wrapper's (runtimes/python/wrapper/kept_calls.py), which gives the reasons. A nil *keptCalls keeps none.

const (
	// usualCalls and oddCalls may be kept at once, and one more of each sort after refillAfter.
	usualCalls, oddCalls = 100, 20
	refillAfter          = 10 * time.Second
	// callBytes: a longer call counts as several.
	callBytes = 4096
	// maxKeptBytes is the longest event and the longest answer that are kept.
	maxKeptBytes    = 32 << 10
	packAfter       = time.Second
	pieceCharacters = 12_000
	maxForms        = 1000
	// lookedAt: one call in so many is looked at for a new form.
	lookedAt = 16
)

// keeping is what the platform wants kept.
type keeping struct {
	Mask     []string
	Requests bool
	// Secrets are names of variables, and once those are read their values.
	Secrets []string
}

// keptCall is a call as it is kept: its request can be sent again as it came.
type keptCall struct {
	At       int64             `json:"at"`
	ID       string            `json:"id"`
	Ms       float64           `json:"ms"`
	Odd      bool              `json:"odd"`
	Event    map[string]string `json:"event"`
	Subject  string            `json:"subject"`
	Headers  map[string]string `json:"headers"`
	Body     any               `json:"body,omitempty"`
	Answer   any               `json:"answer,omitempty"`
	Error    map[string]string `json:"error,omitempty"`
	Requests []*keptRequest    `json:"requests,omitempty"`
}

type waitingCall struct {
	at      time.Time
	odd     bool
	request *request
	call    *call
	made    outcome
}

type keptCalls struct {
	keeping keeping
	// running is nil unless requests are kept.
	running    *runningCalls
	lock       sync.Mutex
	usual, odd float64
	filled     time.Time
	slowest    time.Duration
	turn       int
	forms      map[string]bool
	waiting    []waitingCall
	packing    sync.Mutex
}

// newKeptCalls reads KNATIVE_LAMBDA_CALLS: `false`, or an object. Without it revisions of Knative keep calls.
func newKeptCalls(getenv func(string) string) *keptCalls {
	made := &keptCalls{usual: usualCalls, odd: oddCalls, filled: time.Now(), forms: map[string]bool{}}
	said := getenv("KNATIVE_LAMBDA_CALLS")
	if said == "" && getenv("K_REVISION") == "" || json.Unmarshal([]byte(cmp.Or(said, "{}")), &made.keeping) != nil {
		return nil
	}
	for index, name := range made.keeping.Secrets {
		made.keeping.Secrets[index] = getenv(name)
	}
	if made.keeping.Requests {
		made.running = keepRequests()
	}
	return made
}

// begin says that a call's handler begins.
func (k *keptCalls) begin(c *call) {
	if k != nil && k.running != nil {
		k.running.begin(c)
	}
}

// end says that it has ended, and returns the bytes of the requests that it has sent.
func (k *keptCalls) end(c *call) int {
	if k == nil || k.running == nil {
		return 0
	}
	return k.running.end(c)
}

// add keeps a call if it is its turn.
func (k *keptCalls) add(request *request, c *call, made outcome) {
	if k == nil {
		return
	}
	size := min(len(request.body), maxKeptBytes) + min(len(made.result), maxKeptBytes) + k.end(c)
	k.lock.Lock()
	defer k.lock.Unlock()
	if since := time.Since(k.filled); since > refillAfter {
		came := float64(since) / float64(refillAfter)
		k.usual, k.odd, k.filled = min(usualCalls, k.usual+came), min(oddCalls, k.odd+came), time.Now()
		k.slowest -= k.slowest / 10
	}
	budget, odd := &k.usual, k.usual < 1
	if odd {
		if budget = &k.odd; k.odd < 1 || !k.standsOut(c, made) {
			return
		}
	}
	*budget -= float64(1 + size/callBytes)
	if k.waiting = append(k.waiting, waitingCall{time.Now(), odd, request, c, made}); len(k.waiting) == 1 {
		time.AfterFunc(packAfter, k.flush)
	}
}

// standsOut says whether a call has failed, took twice as long as others, or has data or an answer of a new form.
func (k *keptCalls) standsOut(c *call, made outcome) bool {
	if made.failure != nil || made.duration > 2*k.slowest {
		k.slowest = max(k.slowest, made.duration)
		return true
	}
	if k.turn++; k.turn%lookedAt != 0 || len(k.forms) >= maxForms || len(c.event.data) > callBytes {
		return false
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(c.event.data, &fields) // other data has no fields
	form := []string{strings.Repeat(".", bits.Len(uint(len(made.result))))}
	for name, value := range fields {
		form = append(form, name+string(rune('1'+strings.IndexByte(`"[{n`, value[0]))))
	}
	slices.Sort(form)
	known := len(k.forms)
	k.forms[strings.Join(form, ",")] = true
	return len(k.forms) > known
}

// flush writes the calls that wait, as compressed JSON.
func (k *keptCalls) flush() {
	if k == nil {
		return
	}
	k.packing.Lock()
	defer k.packing.Unlock()
	k.lock.Lock()
	waiting := k.waiting
	k.waiting = nil
	k.lock.Unlock()
	var calls []*keptCall
	for _, each := range waiting {
		calls = append(calls, k.told(each))
	}
	if calls == nil {
		return
	}
	var packed bytes.Buffer
	packer := zlib.NewWriter(&packed)
	_ = json.NewEncoder(packer).Encode(map[string]any{"mask": append([]string{}, k.keeping.Mask...), "calls": calls})
	_ = packer.Close() // a buffer takes all, and these values have a JSON form
	for rest := base64.StdEncoding.EncodeToString(packed.Bytes()); rest != ""; {
		piece := rest[:min(len(rest), pieceCharacters)]
		if rest = rest[len(piece):]; rest != "" {
			piece += "…"
		}
		_ = output.write([]byte(`{"calls":"`+piece+`","level":"info","logger":"wrapper","message":"calls"}`+"\n"), true)
	}
}

func (k *keptCalls) told(one waitingCall) *keptCall {
	c, made := one.call, one.made
	told := &keptCall{
		At: one.at.UnixMilli(), ID: c.invocationID, Ms: milliseconds(made.duration), Odd: one.odd,
		Event: map[string]string{}, Subject: c.event.attribute("subject"), Headers: map[string]string{},
	}
	for _, name := range []string{"id", "source", "type"} {
		told.Event[name] = c.event.attribute(name)
	}
	for name, values := range one.request.header {
		if name = strings.ToLower(name); strings.HasPrefix(name, "ce-") || name == "content-type" || name == "content-encoding" {
			told.Headers[name] = latin1(strings.Join(values, ", "))
		}
	}
	if len(one.request.body) <= maxKeptBytes {
		told.Body = keptContent(one.request.body)
	}
	if made.failure != nil {
		told.Error = map[string]string{"code": made.failure.code, "message": made.failure.message}
	} else if len(made.result) <= maxKeptBytes {
		told.Answer = string(made.result)
	}
	if k.running != nil {
		told.Requests = k.running.told(c)
	}
	if len(k.keeping.Mask)+len(k.keeping.Secrets) > 0 {
		newMask(k.keeping).call(told)
	}
	return told
}

// keptContent returns a body as JSON can hold it.
func keptContent(body []byte) any {
	if utf8.Valid(body) {
		return string(body)
	}
	return map[string][]byte{"base64": body}
}

// Package parser is called in the way that the variable TAKES says.
package parser

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"time"
)

// Handler is one of many.
var Handler = map[string]any{
	"list":     func(event []int) (int, error) { return len(event), nil },
	"text":     func(event string) string { return event + "!" },
	"pointer":  func(event *int) bool { return event == nil },
	"bytes":    func(event []byte) string { return string(event) },
	"raw":      func(event json.RawMessage) string { return string(event) },
	"struct":   func(event struct{ Item string }) string { return event.Item },
	"nothing":  func() string { return "called" },
	"context":  func(ctx context.Context) any { return ctx.Value("id") },
	"any":      func(event any) string { return fmt.Sprintf("%T %s", event, event) },
	"event":    func(event whole) any { return event.Data },
	"envelope": func(event envelope) any { return event.Data },
	"sdk":      func(event *Event) string { return event.told() },
	"answer":   answer,
	"broken":   func(broken) {},
	"limit":    func() int64 { return debug.SetMemoryLimit(-1) },
}[os.Getenv("TAKES")]

// envelope is an event with its attributes.
type envelope struct {
	SpecVersion string
	Data        any
}

// whole is one only in the mixed format.
type whole struct {
	Source, Type string
	Data         any
}

// Event is like that of the CloudEvents SDK.
type Event map[string]any

func (e *Event) UnmarshalJSON(raw []byte) error { return json.Unmarshal(raw, (*map[string]any)(e)) }
func (e Event) SpecVersion() string             { return e["specversion"].(string) }
func (e Event) Source() string                  { return e["source"].(string) }
func (e Event) Type() string                    { return e["type"].(string) }

func (e Event) told() string {
	for _, name := range []string{"data", "data_base64"} {
		if text, isText := e[name].(string); isText {
			return text + " in " + name
		}
	}
	return e.Source()
}

// broken cannot be decoded.
type broken struct{}

func (*broken) UnmarshalJSON([]byte) error { panic("no such index") }

// response is what handlers for API gateways return.
type response struct {
	StatusCode        int                 `json:"statusCode"`
	Headers           map[string]string   `json:"headers"`
	MultiValueHeaders map[string][]string `json:"multiValueHeaders"`
	Body              string              `json:"body"`
	IsBase64Encoded   bool                `json:"isBase64Encoded,omitempty"`
}

type line struct {
	Item string
	Sum  float64 `json:"sum"`
}

func answer(kind string) (any, error) {
	switch kind {
	case "gateway":
		return response{StatusCode: 404, Body: "no such order"}, nil
	case "base64":
		return response{StatusCode: 200, Body: "aGk=", IsBase64Encoded: true, Headers: map[string]string{"a": "b"}}, nil
	case "bytes":
		return []byte("hi"), nil
	case "raw":
		return json.RawMessage(`{"a":1}`), nil
	case "nan":
		return map[string]any{"a": 1, "lines": []*line{{"tea", 1}, {"ice", math.NaN()}}}, nil
	case "channel":
		return map[string]any{"jobs": make(chan int)}, nil
	case "itself":
		return math.Inf(1), nil
	case "late":
		go func() {
			for {
				if _, err := os.Stat(os.TempDir() + "/released"); err == nil {
					panic("too late")
				}
				time.Sleep(10 * time.Millisecond)
			}
		}()
	}
	return kind, nil
}

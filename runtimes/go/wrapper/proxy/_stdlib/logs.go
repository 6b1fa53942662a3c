package slog

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strings"
)

// Gives a program behind the proxy the default logger that a handler has (../../logs.go): JSON lines with the
// function's names, and with the invocation's IDs if a record has the request's context (serve.go).
//
// go.sh gives this file a name that sorts last, so that its init follows the one that creates the default logger.
func init() {
	if os.Getenv("KNATIVE_LAMBDA_LISTENERS") == "" {
		return
	}
	levels := map[string]Level{"debug": LevelDebug, "warning": LevelWarn, "error": LevelError}
	SetDefault(New(knativeLambdaHandler{level: levels[strings.ToLower(os.Getenv("LOG_LEVEL"))], fields: map[string]any{
		"logger":         "function",
		"service":        map[string]string{"name": os.Getenv("FUNCTION_NAME"), "namespace": os.Getenv("FUNCTION_NAMESPACE")},
		"third_party_id": os.Getenv("THIRD_PARTY_ID"), "parser_id": os.Getenv("PARSER_ID"),
	}}))
}

type knativeLambdaHandler struct {
	level  Level
	prefix string
	fields map[string]any
}

func (h knativeLambdaHandler) Enabled(_ context.Context, level Level) bool { return level >= h.level }

func (h knativeLambdaHandler) WithGroup(name string) Handler {
	h.prefix += name + "."
	return h
}

func (h knativeLambdaHandler) WithAttrs(attrs []Attr) Handler {
	h.fields = maps.Clone(h.fields)
	for _, attr := range attrs {
		if attr.Key == "logger" {
			h.fields["logger"] = attr.Value.String()
		} else {
			h.add(h.prefix, attr)
		}
	}
	return h
}

func (h knativeLambdaHandler) Handle(ctx context.Context, record Record) error {
	h.fields = maps.Clone(h.fields)
	record.Attrs(func(attr Attr) bool {
		h.add(h.prefix, attr)
		return true
	})
	fields := h.fields
	fields["timestamp"], fields["message"] = record.Time.UTC().Format("2006-01-02T15:04:05.000Z"), record.Message
	fields["level"] = []string{"debug", "info", "warning", "error", "critical"}[min(max(record.Level-LevelDebug, 0)/4, 4)]
	if id := ctx.Value("invocation_id"); id != nil {
		fields["correlation_id"] = ctx.Value("correlation_id")
		fields["invocation"] = map[string]any{"id": id, "cold_start": ctx.Value("cold_start")}
		fields["cloudevent"] = map[string]any{"id": ctx.Value("id"), "type": ctx.Value("type"), "source": ctx.Value("source")}
		if trace := strings.Split(fmt.Sprint(ctx.Value("traceparent")), "-"); len(trace) >= 4 {
			fields["trace_id"], fields["span_id"], fields["trace_flags"] = trace[1], trace[2], trace[3]
		}
	}
	line, err := json.Marshal(fields)
	if err == nil {
		_, err = os.Stdout.Write(append(line, '\n'))
	}
	return err
}

// add stores an attribute. The members of a group get dotted names, and a reserved name gets an underscore.
func (h knativeLambdaHandler) add(prefix string, attr Attr) {
	key, value := prefix+attr.Key, attr.Value.Resolve()
	switch key {
	case "timestamp", "level", "message", "logger", "service", "third_party_id", "parser_id", "correlation_id", "invocation",
		"cloudevent", "trace_id", "span_id", "trace_flags":
		key += "_"
	}
	if value.Kind() == KindGroup {
		for _, member := range value.Group() {
			h.add(prefix+attr.Key+".", member)
		}
	} else if attr.Key != "" || value.Any() != nil {
		_, isError := value.Any().(error)
		encoded, err := json.Marshal(value.Any())
		if h.fields[key] = json.RawMessage(encoded); isError || err != nil {
			h.fields[key] = fmt.Sprint(value.Any())
		}
	}
}

//go:build go1.24

package wrapper

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

// Structured logs on standard output: one JSON object a line, with the ids of the call that it belongs to.
// Everything that goes through log/slog (and log) is written so; a record that is logged with the handler's context,
// as by slog.InfoContext, carries the ids of its call. What a parser prints stays as it is.

const levelCritical = slog.LevelError + 4

const (
	// lineBytes are enough for the line of a usual call.
	lineBytes  = 1024
	flushAfter = 20 * time.Millisecond
	flushBytes = 32 << 10
)

// output is standard output. Lines that tell nothing unexpected wait there for others: a system call for each would cost a
// call more than all else that the wrapper does. A process that is killed may lose them.
var output writer

type writer struct {
	lock    sync.Mutex
	waiting []byte
	armed   bool
}

func (w *writer) write(line []byte, mayWait bool) error {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.waiting = append(w.waiting, line...)
	if !mayWait || len(w.waiting) >= flushBytes {
		return w.flushLocked()
	}
	if !w.armed {
		w.armed = true
		time.AfterFunc(flushAfter, w.flush)
	}
	return nil
}

func (w *writer) flush() {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.armed = false
	_ = w.flushLocked() // a closed output is no reason to fail a call
}

func (w *writer) flushLocked() error {
	if len(w.waiting) == 0 {
		return nil
	}
	_, err := os.Stdout.Write(w.waiting)
	w.waiting = w.waiting[:0]
	return err
}

// lines is a slog.Handler.
type lines struct {
	level  slog.Level
	fixed  []byte
	name   string
	attrs  []slog.Attr
	prefix string
}

func configureLogs(settings settings) {
	fixed := []byte(`,"service":{"name":`)
	fixed = appendText(fixed, settings.functionName)
	fixed = appendText(append(fixed, `,"namespace":`...), settings.functionNamespace)
	fixed = appendText(append(fixed, `},"third_party_id":`...), settings.thirdPartyID)
	fixed = appendText(append(fixed, `,"parser_id":`...), settings.parserID)
	own = slog.New(&lines{level: settings.level, fixed: fixed, name: "function"})
	slog.SetDefault(own)
}

// own is the platform's logger, whatever default the function's code sets.
var own = slog.Default()

func logger(name string) *slog.Logger {
	return own.With("logger", name)
}

// Enabled says whether records of this level are written.
func (l *lines) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level }

// Handle writes the record in one system call, so that lines and prints never mix.
func (l *lines) Handle(ctx context.Context, record slog.Record) error {
	line := l.begin(make([]byte, 0, lineBytes), record.Time, record.Level, record.Message)
	known, _ := ctx.Value(callKey{}).(*call)
	took := ""
	if known != nil {
		if l.name == "wrapper" {
			took = duration(record)
		}
		line = known.appendFields(line, took)
	}
	for _, attr := range l.attrs {
		line = appendAttr(line, "", attr)
	}
	record.Attrs(func(attr slog.Attr) bool {
		if took == "" || attr.Key != "duration_ms" {
			line = appendAttr(line, l.prefix, attr)
		}
		return true
	})
	return output.write(append(line, '}', '\n'), false)
}

// logSuccess writes the line that every successful call ends with; a slog.Record for it costs as much again.
func (l *lines) logSuccess(c *call, took time.Duration, web *requested) {
	if l.level > slog.LevelInfo {
		return
	}
	line := l.begin(make([]byte, 0, lineBytes), time.Now(), slog.LevelInfo, "the event was handled")
	line = c.appendFields(line, strconv.FormatFloat(milliseconds(took), 'f', -1, 64))
	if web != nil {
		line = appendText(append(line, `,"http":{"method":`...), web.Method)
		line = appendText(append(line, `,"path":`...), web.Path)
		line = append(strconv.AppendInt(append(line, `,"status":`...), int64(web.Status), 10), '}')
	}
	_ = output.write(append(line, '}', '\n'), true) // a closed output is no reason to fail a call
}

func (l *lines) begin(line []byte, now time.Time, level slog.Level, message string) []byte {
	line = append(append(line, `{"timestamp":"`...), second(now)...)
	millisecond := now.Nanosecond() / int(time.Millisecond)
	line = append(line, '.', byte('0'+millisecond/100), byte('0'+millisecond/10%10), byte('0'+millisecond%10))
	line = append(append(line, `Z","level":"`...), levelName(level)...)
	line = appendText(append(line, `","message":`...), message)
	line = appendText(append(line, `,"logger":`...), l.name)
	return append(line, l.fixed...)
}

// written is a second and its text.
type written struct {
	unix int64
	text string
}

// lastSecond is kept because formatting a time costs as much as the rest of a line.
var lastSecond atomic.Pointer[written]

// second returns a time in UTC to the second, without the zone.
func second(now time.Time) string {
	last := lastSecond.Load()
	if last == nil || last.unix != now.Unix() {
		last = &written{now.Unix(), now.UTC().Format("2006-01-02T15:04:05")}
		lastSecond.Store(last)
	}
	return last.text
}

// WithAttrs returns a handler whose records have these fields, too; `logger` names it.
func (l *lines) WithAttrs(attrs []slog.Attr) slog.Handler {
	made := *l
	made.attrs = append([]slog.Attr(nil), l.attrs...)
	for _, attr := range attrs {
		if attr.Key == "logger" {
			made.name = attr.Value.String()
			continue
		}
		attr.Key = l.prefix + attr.Key
		made.attrs = append(made.attrs, attr)
	}
	return &made
}

// WithGroup returns a handler whose further fields begin with the group's name.
func (l *lines) WithGroup(name string) slog.Handler {
	made := *l
	made.prefix += name + "."
	return &made
}

func (c *call) appendFields(line []byte, duration string) []byte {
	line = appendText(append(line, `,"correlation_id":`...), c.correlationID)
	line = appendText(append(line, `,"invocation":{"id":`...), c.invocationID)
	line = strconv.AppendBool(append(line, `,"cold_start":`...), c.coldStart)
	if duration != "" {
		line = append(append(line, `,"duration_ms":`...), duration...)
	}
	line = appendText(append(line, `},"cloudevent":{"id":`...), c.event.attribute("id"))
	line = appendText(append(line, `,"type":`...), c.event.attribute("type"))
	line = appendText(append(line, `,"source":`...), c.event.attribute("source"))
	line = append(line, '}')
	if c.trace.traceID != "" {
		line = append(line, `,"trace_id":"`+c.trace.traceID+`","span_id":"`+c.trace.spanID...)
		line = append(line, `","trace_flags":"`+c.trace.flags+`"`...)
	}
	return line
}

// duration returns the record's duration_ms, empty if it has none.
func duration(record slog.Record) (found string) {
	record.Attrs(func(attr slog.Attr) bool {
		if attr.Key == "duration_ms" {
			found = attr.Value.String()
		}
		return found == ""
	})
	return found
}

var ownFields = map[string]bool{
	"timestamp": true, "level": true, "message": true, "logger": true, "service": true, "third_party_id": true,
	"parser_id": true, "correlation_id": true, "invocation": true, "cloudevent": true, "trace_id": true,
	"span_id": true, "trace_flags": true,
}

func appendAttr(line []byte, prefix string, attr slog.Attr) []byte {
	key, value := prefix+attr.Key, attr.Value.Resolve()
	if attr.Equal(slog.Attr{}) {
		return line
	}
	if value.Kind() == slog.KindGroup {
		for _, member := range value.Group() {
			line = appendAttr(line, key+".", member)
		}
		return line
	}
	if ownFields[key] {
		key += "_"
	}
	line = append(appendText(append(line, ','), key), ':')
	return appendValue(line, value)
}

func appendValue(line []byte, value slog.Value) []byte {
	switch value.Kind() {
	case slog.KindString:
		return appendText(line, value.String())
	case slog.KindTime:
		return appendText(line, value.Time().Format(time.RFC3339Nano))
	}
	found := value.Any()
	if err, isError := found.(error); isError {
		return appendText(line, fmt.Sprint(err)) // which also takes a nil pointer
	}
	if encoded, err := json.Marshal(found); err == nil {
		return append(line, encoded...)
	}
	return appendText(line, fmt.Sprint(found))
}

func levelName(level slog.Level) string {
	switch {
	case level >= levelCritical:
		return "critical"
	case level >= slog.LevelError:
		return "error"
	case level >= slog.LevelWarn:
		return "warning"
	case level >= slog.LevelInfo:
		return "info"
	}
	return "debug"
}

// appendText appends a JSON text.
func appendText(line []byte, value string) []byte {
	plain := utf8.ValidString(value)
	for index := 0; plain && index < len(value); index++ {
		plain = value[index] >= 0x20 && value[index] != '"' && value[index] != '\\'
	}
	if plain {
		return append(append(append(line, '"'), value...), '"')
	}
	encoded, _ := json.Marshal(value) // a text always has a JSON form
	return append(line, encoded...)
}

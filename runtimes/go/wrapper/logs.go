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

// Writes structured logs to standard output, one JSON object per line. This covers everything logged through log/slog
// and log. A record logged with the handler's context, as by slog.InfoContext, includes the invocation's IDs. Output
// that the handler prints directly stays on its own lines; see redacted_output.go.

const levelCritical = slog.LevelError + 4

const (
	// lineBytes is enough for the log line of a typical invocation.
	lineBytes  = 1024
	flushAfter = 20 * time.Millisecond
	flushBytes = 32 << 10
)

// output is standard output. Routine lines are buffered, because a system call per line would cost more than the rest
// of the wrapper. They may be lost if the process is killed.
var output writer

type writer struct {
	lock           sync.Mutex
	buffer         []byte
	flushScheduled bool
}

func (w *writer) write(line []byte, mayBuffer bool) error {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.buffer = appendOwnLine(w.buffer, line)
	if !mayBuffer || len(w.buffer) >= flushBytes {
		return w.flushLocked()
	}
	if !w.flushScheduled {
		w.flushScheduled = true
		time.AfterFunc(flushAfter, w.flush)
	}
	return nil
}

func (w *writer) flush() {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.flushScheduled = false
	_ = w.flushLocked() // a closed output must not fail an invocation
}

func (w *writer) flushLocked() error {
	if len(w.buffer) == 0 {
		return nil
	}
	_, err := os.Stdout.Write(w.buffer)
	w.buffer = w.buffer[:0]
	return err
}

// logHandler is a slog.Handler.
type logHandler struct {
	level  slog.Level
	fixed  []byte
	name   string
	attrs  []slog.Attr
	prefix string
}

func configureLogs(settings settings) {
	fixed := []byte(`,"service":{"name":`)
	fixed = appendString(fixed, settings.functionName)
	fixed = appendString(append(fixed, `,"namespace":`...), settings.functionNamespace)
	fixed = appendString(append(fixed, `},"third_party_id":`...), settings.thirdPartyID)
	fixed = appendString(append(fixed, `,"parser_id":`...), settings.parserID)
	platformLogger = slog.New(&logHandler{level: settings.level, fixed: fixed, name: "function"})
	slog.SetDefault(platformLogger)
}

// platformLogger is unaffected when the function's code replaces the default logger.
var platformLogger = slog.Default()

func logger(name string) *slog.Logger {
	return platformLogger.With("logger", name)
}

// Enabled reports whether records of this level are written.
func (l *logHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level }

// Handle writes the record in one system call, so that lines and prints never mix.
func (l *logHandler) Handle(ctx context.Context, record slog.Record) error {
	// log.Fatal has the level info, and its message becomes the error of the interrupted invocations.
	record.Message = redactSecrets(record.Message)
	line := l.begin(make([]byte, 0, lineBytes), record.Time, record.Level, record.Message)
	current, _ := ctx.Value(invocationKey{}).(*invocation)
	elapsed := ""
	if current != nil {
		if l.name == "wrapper" {
			elapsed = recordDuration(record)
		}
		line = current.appendFields(line, elapsed)
	}
	for _, attr := range l.attrs {
		line = appendAttr(line, "", attr)
	}
	record.Attrs(func(attr slog.Attr) bool {
		if elapsed == "" || attr.Key != "duration_ms" {
			line = appendAttr(line, l.prefix, attr)
		}
		return true
	})
	return output.write(append(line, '}', '\n'), false)
}

// logSuccess logs a successful invocation. It bypasses slog.Record, which would double the cost.
func (l *logHandler) logSuccess(c *invocation, elapsed time.Duration, web *httpLogFields) {
	if l.level > slog.LevelInfo {
		return
	}
	line := l.begin(make([]byte, 0, lineBytes), time.Now(), slog.LevelInfo, "the event was handled")
	line = c.appendFields(line, strconv.FormatFloat(milliseconds(elapsed), 'f', -1, 64))
	if web != nil {
		line = appendString(append(line, `,"http":{"method":`...), web.Method)
		line = appendString(append(line, `,"path":`...), redactSecrets(web.Path))
		line = append(strconv.AppendInt(append(line, `,"status":`...), int64(web.Status), 10), '}')
	}
	_ = output.write(append(line, '}', '\n'), true) // a closed output must not fail an invocation
}

func (l *logHandler) begin(line []byte, now time.Time, level slog.Level, message string) []byte {
	line = append(append(line, `{"timestamp":"`...), formatSeconds(now)...)
	millisecond := now.Nanosecond() / int(time.Millisecond)
	line = append(line, '.', byte('0'+millisecond/100), byte('0'+millisecond/10%10), byte('0'+millisecond%10))
	line = append(append(line, `Z","level":"`...), levelName(level)...)
	line = appendString(append(line, `","message":`...), message)
	line = appendString(append(line, `,"logger":`...), l.name)
	return append(line, l.fixed...)
}

// cachedTime is a Unix second and its formatted form.
type cachedTime struct {
	unix int64
	text string
}

// lastSecond is cached because formatting a time costs as much as the rest of a line.
var lastSecond atomic.Pointer[cachedTime]

// formatSeconds returns a time in UTC to the second, without the zone.
func formatSeconds(now time.Time) string {
	last := lastSecond.Load()
	if last == nil || last.unix != now.Unix() {
		last = &cachedTime{now.Unix(), now.UTC().Format("2006-01-02T15:04:05")}
		lastSecond.Store(last)
	}
	return last.text
}

// WithAttrs returns a handler whose records have these fields, too; `logger` names it.
func (l *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	clone := *l
	clone.attrs = append([]slog.Attr(nil), l.attrs...)
	for _, attr := range attrs {
		if attr.Key == "logger" {
			clone.name = attr.Value.String()
			continue
		}
		attr.Key = l.prefix + attr.Key
		clone.attrs = append(clone.attrs, attr)
	}
	return &clone
}

// WithGroup returns a handler whose further fields begin with the group's name.
func (l *logHandler) WithGroup(name string) slog.Handler {
	clone := *l
	clone.prefix += name + "."
	return &clone
}

func (c *invocation) appendFields(line []byte, duration string) []byte {
	line = appendString(append(line, `,"correlation_id":`...), c.correlationID)
	line = appendString(append(line, `,"invocation":{"id":`...), c.invocationID)
	line = strconv.AppendBool(append(line, `,"cold_start":`...), c.coldStart)
	if duration != "" {
		line = append(append(line, `,"duration_ms":`...), duration...)
	}
	line = appendString(append(line, `},"cloudevent":{"id":`...), c.event.attribute("id"))
	line = appendString(append(line, `,"type":`...), c.event.attribute("type"))
	line = appendString(append(line, `,"source":`...), c.event.attribute("source"))
	line = append(line, '}')
	if c.trace.traceID != "" {
		line = append(line, `,"trace_id":"`+c.trace.traceID+`","span_id":"`+c.trace.spanID...)
		line = append(line, `","trace_flags":"`+c.trace.flags+`"`...)
	}
	return line
}

// recordDuration returns the record's duration_ms, empty if it has none.
func recordDuration(record slog.Record) (millis string) {
	record.Attrs(func(attr slog.Attr) bool {
		if attr.Key == "duration_ms" {
			millis = attr.Value.String()
		}
		return millis == ""
	})
	return millis
}

var reservedFields = map[string]bool{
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
	if reservedFields[key] {
		key += "_"
	}
	line = append(appendString(append(line, ','), redactSecrets(key)), ':')
	return appendValue(line, value)
}

func appendValue(line []byte, value slog.Value) []byte {
	switch value.Kind() {
	case slog.KindString:
		return appendString(line, redactSecrets(value.String()))
	case slog.KindTime:
		return appendString(line, value.Time().Format(time.RFC3339Nano))
	}
	raw := value.Any()
	if err, isError := raw.(error); isError {
		return appendString(line, redactSecrets(fmt.Sprint(err))) // fmt.Sprint also handles a nil pointer
	}
	if encoded, err := json.Marshal(raw); err == nil {
		return append(line, redactJSON(string(encoded))...)
	}
	return appendString(line, redactSecrets(fmt.Sprint(raw)))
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

// appendString appends a JSON string.
func appendString(line []byte, value string) []byte {
	plain := utf8.ValidString(value)
	for index := 0; plain && index < len(value); index++ {
		plain = value[index] >= 0x20 && value[index] != '"' && value[index] != '\\'
	}
	if plain {
		return append(append(append(line, '"'), value...), '"')
	}
	encoded, _ := json.Marshal(value) // cannot fail for a string
	return append(line, encoded...)
}

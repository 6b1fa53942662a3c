//go:build go1.24

package wrapper

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"
)

// settings configure this instance. Names, units and limits match the Python wrapper (settings.py).
type settings struct {
	functionName, functionNamespace string
	thirdPartyID, parserID          string
	knativeRevision                 string
	handler                         string
	host                            string
	port                            int
	timeout, drain                  time.Duration
	maxConcurrency                  int
	maxBodyBytes                    int64
	level                           slog.Level
	// web is true if HANDLER begins with `web:`, so that the function serves HTTP requests (web_routes.go).
	web bool
	// isApplication is true if the handler is an http.Handler, whose results the wrapper builds from its responses.
	isApplication bool
	// mixedEvent passes the full event, not its data, to types that look like an event (handlers.go).
	mixedEvent bool
	// reportContext adds the event's contextId to replies, and delivers them to the scheduler even after a failure.
	reportContext bool
	// reportRejected attaches a permanently rejected event to the reply, for the dead-letter sink.
	reportRejected bool
}

var levels = map[string]slog.Level{
	"debug": slog.LevelDebug, "info": slog.LevelInfo, "warning": slog.LevelWarn, "error": slog.LevelError,
}

const (
	minDrainSeconds = 30
	// replySeconds is the time allowed for sending the response after an invocation times out.
	replySeconds = 5
)

// settingsFrom reads the environment; the error lists every problem found.
func readSettings(getenv func(string) string) (settings, error) {
	read := reader{getenv: getenv}
	timeout := read.seconds("TIMEOUT_SECONDS", 60, 0.01, 604800)
	config := settings{
		functionName:      read.required("FUNCTION_NAME", "K_SERVICE"),
		functionNamespace: read.required("FUNCTION_NAMESPACE"),
		thirdPartyID:      getenv("THIRD_PARTY_ID"),
		parserID:          getenv("PARSER_ID"),
		knativeRevision:   getenv("K_REVISION"),
		handler:           cmp.Or(getenv("HANDLER"), "parser.Handler"),
		host:              getenv("HOST"), // empty: all IPv4 and IPv6 addresses
		port:              int(read.integer("PORT", 8080, 0, 65535)),
		timeout:           timeout,
		drain:             read.seconds("DRAIN_SECONDS", max(minDrainSeconds, timeout.Seconds()+replySeconds), 0, 3600),
		maxConcurrency:    int(read.integer("MAX_CONCURRENCY", 100, 1, 10_000)),
		maxBodyBytes:      int64(read.integer("MAX_BODY_BYTES", maxDeliveryBytes, 1, 1<<30)),
		level:             read.level("LOG_LEVEL", "info"),
		mixedEvent:        read.choice("HANDLER_EVENT", "mixed", "data") == "mixed",
		reportContext:     read.flag("REPORT_CONTEXT"),
		reportRejected:    read.flag("REPORT_REFUSED"),
	}
	config.handler, config.web = strings.CutPrefix(config.handler, "web:")
	if len(read.problems) > 0 {
		return config, errors.New(strings.Join(read.problems, "; "))
	}
	return config, nil
}

type reader struct {
	getenv   func(string) string
	problems []string
}

func (r *reader) required(names ...string) string {
	for _, name := range names {
		if value := r.getenv(name); value != "" {
			return value
		}
	}
	r.problems = append(r.problems, names[0]+" is not set; the platform sets it when it deploys the function")
	return ""
}

func (r *reader) integer(name string, fallback, low, high float64) float64 {
	value := r.number(name, fallback, low, high)
	if value != math.Trunc(value) {
		r.addRangeProblem(name, low, high)
	}
	return value
}

func (r *reader) seconds(name string, fallback, low, high float64) time.Duration {
	return time.Duration(r.number(name, fallback, low, high) * float64(time.Second))
}

func (r *reader) number(name string, fallback, low, high float64) float64 {
	text := r.getenv(name)
	if text == "" {
		return fallback
	}
	value, err := strconv.ParseFloat(text, 64)
	if err != nil || !(value >= low && value <= high) || strings.Contains(text, "_") {
		r.addRangeProblem(name, low, high)
		return fallback
	}
	return value
}

func (r *reader) addRangeProblem(name string, low, high float64) {
	problem := fmt.Sprintf("%s is '%s'; expected a number from %v to %v", name, r.getenv(name), low, high)
	r.problems = append(r.problems, problem)
}

func (r *reader) choice(name, fallback, other string) string {
	word := cmp.Or(r.getenv(name), fallback)
	if word != fallback && word != other {
		r.problems = append(r.problems, fmt.Sprintf("%s is '%s'; allowed values: %s, %s", name, word, fallback, other))
	}
	return word
}

func (r *reader) flag(name string) bool { return r.choice(name, "false", "true") == "true" }

func (r *reader) level(name, fallback string) slog.Level {
	word := strings.ToLower(cmp.Or(r.getenv(name), fallback))
	if word == "warn" {
		word = "warning"
	}
	level, known := levels[word]
	if !known {
		r.problems = append(r.problems, fmt.Sprintf("%s is '%s'; allowed values: debug, info, warning, error", name, word))
	}
	return level
}

//go:build go1.24

package wrapper

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Exposes the function's metrics in the Prometheus text format and in OpenMetrics. All runtimes use the same names.
//
// Prometheus prefers OpenMetrics (https://prometheus.io/docs/specs/om/open_metrics_spec/). In that format, each
// duration bucket has its latest sampled trace as an exemplar.

const (
	metricsType  = "text/plain; version=0.0.4; charset=utf-8"
	openMetrics  = "application/openmetrics-text"
	metricPrefix = "knative_lambda_function_"
)

var (
	buckets = []float64{0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30}
	// startBuckets are the bounds for startup durations.
	startBuckets = []float64{0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60}
	escaper      = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
)

// histogram counts observations per bucket and stores the latest exemplar of each. The last bucket is +Inf.
type histogram struct {
	bounds    []float64
	counts    []int
	seconds   float64
	exemplars []string
}

func newHistogram(bounds []float64) *histogram {
	return &histogram{bounds, make([]int, len(bounds)+1), 0, make([]string, len(bounds)+1)}
}

func (h *histogram) add(seconds float64, traceID string) {
	at, _ := slices.BinarySearch(h.bounds, seconds)
	h.counts[at]++
	h.seconds += seconds
	if traceID != "" {
		now := float64(time.Now().UnixMilli()) / 1000
		h.exemplars[at] = fmt.Sprintf(` # {trace_id="%s"} %.6f %.3f`, traceID, seconds, now)
	}
}

func (h *histogram) count() (total int) {
	for _, count := range h.counts {
		total += count
	}
	return total
}

// metrics counts invocations. It is safe for concurrent use.
type metrics struct {
	labels                string
	lock                  sync.Mutex
	succeeded, failed     *histogram
	untilReady, firstCall *histogram
	errors                map[string]int
	// memory is the resident memory in bytes, read at memoryAt (nanoseconds).
	memory, memoryAt  atomic.Int64
	inFlight, started int
	// startedAtLastCheck is the value of started at the last call of hasSlowInvocation.
	startedAtLastCheck int
	coldStart          float64
	readyAt            time.Time
}

func newMetrics(name, namespace string) *metrics {
	return &metrics{
		labels:     fmt.Sprintf(`function="%s",namespace="%s"`, escaper.Replace(name), escaper.Replace(namespace)),
		succeeded:  newHistogram(buckets),
		failed:     newHistogram(buckets),
		untilReady: newHistogram(startBuckets),
		firstCall:  newHistogram(startBuckets),
		errors:     map[string]int{},
		readyAt:    time.Now(),
	}
}

// ready records the time from process start to readiness.
func (m *metrics) ready(coldStartSeconds float64) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.coldStart, m.readyAt = coldStartSeconds, time.Now()
	m.untilReady.add(coldStartSeconds, "")
}

// begin counts the start of an invocation. It returns true for the instance's first one.
func (m *metrics) begin() bool {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.inFlight++
	m.started++
	if m.started > 1 {
		return false
	}
	m.firstCall.add(m.coldStart+time.Since(m.readyAt).Seconds(), "")
	return true
}

// hasSlowInvocation reports whether an invocation has been running since the previous check.
func (m *metrics) hasSlowInvocation() bool {
	m.lock.Lock()
	defer m.lock.Unlock()
	startedSince := m.started - m.startedAtLastCheck
	m.startedAtLastCheck = m.started
	return m.inFlight > startedSince
}

// end counts the end of an invocation. traceID is empty unless the trace is sampled.
func (m *metrics) end(duration time.Duration, failed *failure, traceID string) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.inFlight--
	if failed == nil {
		m.succeeded.add(duration.Seconds(), traceID)
		return
	}
	m.failed.add(duration.Seconds(), traceID)
	m.errors[failed.kind]++
}

// countCrashes counts the invocations that ended with an earlier process. Their duration is unknown.
func (m *metrics) countCrashes(count int) {
	for range count {
		m.failed.add(0, "")
		m.errors["runtime"]++
	}
}

// countRejection counts a request that was rejected before the handler ran.
func (m *metrics) countRejection(failed *failure) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.errors[failed.kind]++
}

// render returns all metrics in the Prometheus text format or in OpenMetrics.
func (m *metrics) render(isOpenMetrics bool) []byte {
	m.lock.Lock()
	defer m.lock.Unlock()
	page := &exposition{labels: m.labels, isOpenMetrics: isOpenMetrics}
	page.head("invocations_total", "counter", "Handler invocations by outcome.")
	page.line("invocations_total", `status="success"`, m.succeeded.count(), "")
	page.line("invocations_total", `status="error"`, m.failed.count(), "")
	page.head("errors_total", "counter", "Errors by type.")
	for _, kind := range slices.Sorted(maps.Keys(m.errors)) {
		page.line("errors_total", `error_type="`+kind+`"`, m.errors[kind], "")
	}
	page.head("cold_starts_total", "counter", "Cold starts (first invocations of an instance).")
	page.line("cold_starts_total", "", min(1, m.started), "")
	page.head("duration_seconds", "histogram", "Duration of handler invocations in seconds.")
	page.histogram("duration_seconds", `status="success"`, m.succeeded)
	page.histogram("duration_seconds", `status="error"`, m.failed)
	page.head("in_flight", "gauge", "Handler invocations in progress.")
	page.line("in_flight", "", m.inFlight, "")
	page.head("cold_start_seconds", "gauge", "Seconds from process start to readiness.")
	page.line("cold_start_seconds", "", rounded(m.coldStart, 1e4), "")
	const starts = "Seconds from process start to readiness and to the first invocation."
	page.head("start_duration_seconds", "histogram", starts)
	page.histogram("start_duration_seconds", `until="ready"`, m.untilReady)
	page.histogram("start_duration_seconds", `until="first_call"`, m.firstCall)
	if isOpenMetrics {
		page.WriteString("# EOF\n")
	}
	return []byte(page.String())
}

func rounded(value, steps float64) float64 { return math.Round(value*steps) / steps }

// exposition builds the body of a metrics response.
type exposition struct {
	strings.Builder
	labels        string
	isOpenMetrics bool
}

func (p *exposition) head(name, kind, help string) {
	if p.isOpenMetrics {
		name = strings.TrimSuffix(name, "_total")
	}
	fmt.Fprintf(p, "# HELP %[1]s%[2]s %[4]s\n# TYPE %[1]s%[2]s %[3]s\n", metricPrefix, name, kind, help)
}

func (p *exposition) line(name, label string, value any, exemplar string) {
	if label != "" {
		label = "," + label
	}
	if !p.isOpenMetrics {
		exemplar = ""
	}
	fmt.Fprintf(p, "%s%s{%s%s} %v%s\n", metricPrefix, name, p.labels, label, value, exemplar)
}

func (p *exposition) histogram(name, label string, hist *histogram) {
	total := 0
	for index, count := range hist.counts {
		total += count
		p.line(name+"_bucket", label+`,le="`+p.bound(hist, index)+`"`, total, hist.exemplars[index])
	}
	p.line(name+"_sum", label, rounded(hist.seconds, 1e6), "")
	p.line(name+"_count", label, total, "")
}

// bound returns a bucket's upper bound. OpenMetrics requires a decimal point in integers.
func (p *exposition) bound(hist *histogram, index int) string {
	if index == len(hist.bounds) {
		return "+Inf"
	}
	text := strconv.FormatFloat(hist.bounds[index], 'g', -1, 64)
	if p.isOpenMetrics && !strings.Contains(text, ".") {
		text += ".0"
	}
	return text
}

// memoryMB returns the resident memory in MB, or 0 if it is unavailable. The value is cached for one second.
func (m *metrics) memoryMB() float64 {
	now := time.Now().UnixNano()
	if before := m.memoryAt.Load(); now-before > int64(time.Second) && m.memoryAt.CompareAndSwap(before, now) {
		m.memory.Store(residentBytes())
	}
	return float64(m.memory.Load()/100_000) / 10
}

func residentBytes() int64 {
	raw, err := os.ReadFile("/proc/self/statm")
	fields := bytes.Fields(raw)
	if err != nil || len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(string(fields[1]), 10, 64)
	return pages * int64(os.Getpagesize())
}

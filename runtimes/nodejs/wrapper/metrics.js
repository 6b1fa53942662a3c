'use strict';
// Exposes the function's metrics in the Prometheus text format and in OpenMetrics. All runtimes use the same names.
//
// Prometheus prefers OpenMetrics (https://prometheus.io/docs/specs/om/open_metrics_spec/). In that format, each
// duration bucket has its latest sampled trace as an exemplar.

const BUCKETS = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];
const START_BUCKETS = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60];
const CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';
const OPENMETRICS_CONTENT_TYPE = 'application/openmetrics-text; version=1.0.0; charset=utf-8';
const PREFIX = 'knative_lambda_function';

/** Counts observations per bucket and stores the latest exemplar of each. The last bucket is +Inf. */
class Histogram {
  seconds = 0;
  exemplars = [];

  constructor(bounds) {
    this.bounds = bounds;
    this.counts = new Array(bounds.length + 1).fill(0);
  }

  add(seconds, traceId) {
    const index = this.bounds.findIndex((bound) => seconds <= bound);
    const at = index < 0 ? this.bounds.length : index;
    this.counts[at] += 1;
    this.seconds += seconds;
    if (traceId) this.exemplars[at] = { traceId, seconds, time: Date.now() };
  }

  get count() {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }
}

/** Counts invocations. */
class Metrics {
  #labels;
  #errors = new Map();
  #durations = { success: new Histogram(BUCKETS), error: new Histogram(BUCKETS) };
  #starts = { ready: new Histogram(START_BUCKETS), first_call: new Histogram(START_BUCKETS) };
  #inFlight = 0;
  #started = 0;
  #startedAtLastCheck = 0;
  #coldStartSeconds = 0;

  constructor(name, namespace) {
    this.#labels = `function="${escape(name)}",namespace="${escape(namespace)}"`;
  }

  /** Record the time from process start to readiness. */
  ready(seconds) {
    this.#coldStartSeconds = seconds;
    this.#starts.ready.add(seconds);
  }

  /** Count the start of an invocation. Return true for the instance's first one. */
  begin() {
    this.#inFlight += 1;
    this.#started += 1;
    if (this.#started > 1) return false;
    this.#starts.first_call.add(performance.now() / 1000);
    return true;
  }

  /** Return whether an invocation has been running since the previous check. */
  hasSlowInvocation() {
    const startedSince = this.#started - this.#startedAtLastCheck;
    this.#startedAtLastCheck = this.#started;
    return this.#inFlight > startedSince;
  }

  /** Count the end of an invocation. `errorType` is undefined on success. `traceId` is set if the trace is sampled. */
  end(seconds, errorType, traceId) {
    this.#inFlight -= 1;
    this.#durations[errorType === undefined ? 'success' : 'error'].add(seconds, traceId);
    if (errorType !== undefined) this.error(errorType);
  }

  /** Count the invocations that ended with an earlier process. Their duration is unknown. */
  countCrashes(count) {
    for (let index = 0; index < count; index += 1) {
      this.#durations.error.add(0, '');
      this.error('runtime');
    }
  }

  /** Count an error, including that of a request that was rejected before the handler ran. */
  error(errorType) {
    this.#errors.set(errorType, (this.#errors.get(errorType) ?? 0) + 1);
  }

  /** Return everything in Prometheus' text format or in OpenMetrics. */
  text(openMetrics) {
    const page = new Exposition(this.#labels, openMetrics);
    page.head('invocations_total', 'counter', 'Handler invocations by outcome.');
    for (const [status, { count }] of Object.entries(this.#durations)) {
      page.line('invocations_total', `status="${status}"`, count);
    }
    page.head('errors_total', 'counter', 'Errors by type.');
    for (const [kind, count] of this.#errors) page.line('errors_total', `error_type="${kind}"`, count);
    page.head('cold_starts_total', 'counter', 'Cold starts (first invocations of an instance).');
    page.line('cold_starts_total', '', Math.min(1, this.#started));
    page.histograms('duration_seconds', 'status', this.#durations, 'Duration of handler invocations in seconds.');
    page.head('in_flight', 'gauge', 'Handler invocations in progress.');
    page.line('in_flight', '', this.#inFlight);
    page.head('cold_start_seconds', 'gauge', "Seconds from process start to readiness.");
    page.line('cold_start_seconds', '', Number(this.#coldStartSeconds.toFixed(4)));
    const text = "Seconds from process start to readiness and to the first invocation.";
    page.histograms('start_duration_seconds', 'until', this.#starts, text);
    return page.text();
  }
}

/** Builds the body of a metrics response. */
class Exposition {
  #labels;
  #isOpenMetrics;
  #lines = [];

  constructor(labels, openMetrics) {
    this.#labels = labels;
    this.#isOpenMetrics = openMetrics;
  }

  head(name, kind, text) {
    const family = `${PREFIX}_${this.#isOpenMetrics ? name.replace(/_total$/, '') : name}`;
    this.#lines.push(`# HELP ${family} ${text}`, `# TYPE ${family} ${kind}`);
  }

  line(name, label, value, exemplar = '') {
    this.#lines.push(`${PREFIX}_${name}{${this.#labels}${label ? `,${label}` : ''}} ${value}${exemplar}`);
  }

  histograms(name, label, byLabel, text) {
    this.head(name, 'histogram', text);
    for (const [value, histogram] of Object.entries(byLabel)) this.#histogram(name, `${label}="${value}"`, histogram);
  }

  #histogram(name, label, { bounds, counts, exemplars, seconds }) {
    let count = 0;
    [...bounds, Infinity].forEach((bound, at) => {
      count += counts[at];
      const exemplar = this.#isOpenMetrics && exemplars[at] ? exemplarOf(exemplars[at]) : '';
      this.line(`${name}_bucket`, `${label},le="${this.#bound(bound)}"`, count, exemplar);
    });
    this.line(`${name}_sum`, label, Number(seconds.toFixed(6)));
    this.line(`${name}_count`, label, count);
  }

  /** OpenMetrics requires a decimal point in integers. */
  #bound(bound) {
    if (bound === Infinity) return '+Inf';
    return this.#isOpenMetrics && Number.isInteger(bound) ? bound.toFixed(1) : String(bound);
  }

  text() {
    return [...this.#lines, ...(this.#isOpenMetrics ? ['# EOF'] : []), ''].join('\n');
  }
}

function exemplarOf({ traceId, seconds, time }) {
  return ` # {trace_id="${traceId}"} ${seconds.toFixed(6)} ${(time / 1000).toFixed(3)}`;
}

function escape(value) {
  return value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n');
}

let memory = 0;
let memoryAt = -Infinity;

/** Return the resident memory in MB. It is cached for one second, because reading it costs as much as a reply. */
function memoryMb() {
  const time = Date.now();
  if (time - memoryAt >= 1000) {
    memoryAt = time;
    memory = Math.round(process.memoryUsage.rss() / 1e5) / 10;
  }
  return memory;
}

module.exports = { CONTENT_TYPE, OPENMETRICS_CONTENT_TYPE, Metrics, memoryMb };

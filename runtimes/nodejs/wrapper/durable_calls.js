'use strict';
// Verifies durable invocations with the control plane, and reports long ones to it.
//
// The sender controls an event's data and could forge a run's history. A real invocation carries a run token that
// nobody else can create. Only the control plane can validate the token, so every invocation is checked with it.
//
// The replica that sends an invocation may stop before it completes. A long invocation therefore reports to any replica
// that it is running, and later reports its output. Otherwise another replica would start it again concurrently.

const { now } = require('./context');

const TIMEOUT_MS = 5000;
const LONG_INVOCATION_MS = 5000; // other replicas retry 15 seconds after the sending replica's last heartbeat
const OUTPUT_RETRY_MS = 60_000; // how long to retry reporting the output
const RETRY_DELAY_MS = 500;
const INVALID_TOKEN_STATUSES = [400, 404]; // an invalid token, or an unknown run
const MAX_PATH_LENGTH = 4096; // real invocations have shorter paths
const END_MARKER = 1e9; // past all operations of a run, so that the response lists none

/** Verifies one function's invocations with the control plane. */
class InvocationVerifier {
  #url;
  #function;

  constructor(url, functionName) {
    this.#url = url.replace(/\/+$/, '');
    this.#function = `:function:${functionName}:`;
  }

  /** Return whether the control plane sent this data. Rejects if that cannot be verified. */
  async isGenuine(data) {
    const { DurableExecutionArn: run, CheckpointToken: token } = data ?? {};
    if (!this.#url || typeof run !== 'string' || typeof token !== 'string' || !run.includes(this.#function)) return false;
    const [arn, encodedToken] = [run, token].map((value) => encodeURIComponent(value.toWellFormed()));
    const path = `/2025-12-01/durable-executions/${arn}/state?CheckpointToken=${encodedToken}&Marker=${END_MARKER}`;
    if (path.length > MAX_PATH_LENGTH) return false;
    const status = await fetchStatus(this.#url + path);
    if (status !== 200 && !INVALID_TOKEN_STATUSES.includes(status)) throw new Error(`the control plane returned ${status}`);
    return status === 200;
  }
}

/** Replaces the verifier in local development, where a function starts only for replays without side effects. */
class LocalReplayVerifier {
  async isGenuine(data) {
    return Array.isArray(data?.DurableExecutionChecks);
  }
}

const pendingReports = new Set();

/** Report a durable invocation to the control plane if it takes long. `outputPromise` is the handler's output. */
function trackInvocation(data, outputPromise) {
  const reporting = reportIfLong(data, outputPromise)
    .catch(() => {}) // the output is not JSON; the caller gets that error
    .then(() => pendingReports.delete(reporting));
  pendingReports.add(reporting);
}

/** Wait until durable invocations that outlive their client have finished and been reported. */
async function waitForReports(milliseconds) {
  let timer;
  await Promise.race([Promise.all(pendingReports), new Promise((resolve) => (timer = setTimeout(resolve, milliseconds)))]);
  clearTimeout(timer); // the timer would keep the process alive
}

async function reportIfLong({ DurableExecutionArn: run, CheckpointToken }, outputPromise) {
  const service = process.env.AWS_ENDPOINT_URL_LAMBDA.replace(/\/+$/, '');
  const url = `${service}/2025-12-01/durable-executions/${encodeURIComponent(run)}/call`;
  let isFinished = false;
  const ended = outputPromise.then(
    (output) => ((isFinished = true), output),
    () => ((isFinished = true), undefined),
  );
  const report = async (fields, shouldStop) => {
    const body = JSON.stringify({ CheckpointToken, ...fields });
    while (!shouldStop()) {
      const status = await fetchStatus(url, body).catch(() => 503);
      if (status < 500 && status !== 429) return status === 200; // otherwise it is stale or unwanted
      await sleep(RETRY_DELAY_MS);
    }
    return false;
  };
  const isLong = new Promise((resolve) => {
    const timer = setTimeout(resolve, LONG_INVOCATION_MS, true);
    ended.then(() => resolve(clearTimeout(timer)));
  });
  if (!(await isLong) || !(await report({}, () => isFinished))) return;
  const Output = await ended;
  const deadline = now() + OUTPUT_RETRY_MS;
  if (Output && typeof Output === 'object') await report({ Output }, () => now() > deadline);
}

function sleep(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

/** Send a GET, or a POST if there is a body, and return the response status. */
function fetchStatus(url, body) {
  const { request: send } = require(url.startsWith('https:') ? 'node:https' : 'node:http');
  return new Promise((resolve, reject) => {
    const request = send(url, { method: body ? 'POST' : 'GET', timeout: TIMEOUT_MS }, (response) => {
      response.resume();
      resolve(response.statusCode);
    });
    request.on('timeout', () => request.destroy(new Error('the control plane is not responding')));
    request.on('error', reject);
    request.end(body);
  });
}

/** Return the verifier for a durable function, or null for any other. */
function createVerifier({ durable, durableUrl, functionName }) {
  if (durable === 'false') return null;
  return durable === 'replays' ? new LocalReplayVerifier() : new InvocationVerifier(durableUrl, functionName);
}

module.exports = { trackInvocation, createVerifier, waitForReports };

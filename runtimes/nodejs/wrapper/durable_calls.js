'use strict';
// Tells the platform's calls from events whose data only looks like one, and the platform how long ones go.
//
// An event's data belongs to whoever sent it, and may hold the history of a run that never was. What the platform says
// names a run's token, which nobody else can make. Only the service can tell whether it is one, so it is asked each time.
//
// The replica of the service that makes a call may end before it. So of a call that takes long any replica is told that it goes
// on, and later its answer: else another replica would make the call again beside this one.

const { now } = require('./context');

const TIMEOUT_MS = 5000;
const LONG_MS = 5000; // from when on a call takes long; others make it again 15 seconds after the last sign of its replica
const ANSWER_MS = 60_000; // how long the service may be away at the end of a long call
const PAUSE_MS = 500;
const NOT_ITS_OWN = [400, 404]; // statuses for a token that is none, and for a run that there is not
const LONGEST_PATH = 4096; // what the platform says is shorter
const BEHIND_ALL = 1e9; // a position behind all operations of a run, so that the answer has none of them

/** The service at an address, which keeps the runs of one function. */
class Platform {
  #url;
  #function;

  constructor(url, functionName) {
    this.#url = url.replace(/\/+$/, '');
    this.#function = `:function:${functionName}:`;
  }

  /** Return whether the platform calls the handler with this; rejects if it does not say. */
  async calls(data) {
    const { DurableExecutionArn: run, CheckpointToken: token } = data ?? {};
    if (!this.#url || typeof run !== 'string' || typeof token !== 'string' || !run.includes(this.#function)) return false;
    const [arn, checked] = [run, token].map((each) => encodeURIComponent(each.toWellFormed()));
    const path = `/2025-12-01/durable-executions/${arn}/state?CheckpointToken=${checked}&Marker=${BEHIND_ALL}`;
    if (path.length > LONGEST_PATH) return false;
    const status = await statusOf(this.#url + path);
    if (status !== 200 && !NOT_ITS_OWN.includes(status)) throw new Error(`the control plane returned ${status}`);
    return status === 200;
  }
}

/** In the service's place on a developer's machine, where a function starts for replays alone, which have no effects. */
class Replays {
  async calls(data) {
    return Array.isArray(data?.DurableExecutionChecks);
  }
}

const followed = new Set();

/** Have the service hear of a call for a run if it takes long; `ending` resolves to the handler's output. */
function follow(data, ending) {
  const following = tellIfLong(data, ending)
    .catch(() => {}) // an output that is no JSON, of which the caller hears
    .then(() => followed.delete(following));
  followed.add(following);
}

/** Wait for calls of durable functions that go on without a caller, and until the service has heard of them. */
async function unfollowed(milliseconds) {
  let timer;
  await Promise.race([Promise.all(followed), new Promise((resolve) => (timer = setTimeout(resolve, milliseconds)))]);
  clearTimeout(timer); // what is left would keep the process from its own end
}

async function tellIfLong({ DurableExecutionArn: run, CheckpointToken }, ending) {
  const service = process.env.AWS_ENDPOINT_URL_LAMBDA.replace(/\/+$/, '');
  const url = `${service}/2025-12-01/durable-executions/${encodeURIComponent(run)}/call`;
  let isOver = false;
  const ended = ending.then(
    (output) => ((isOver = true), output),
    () => ((isOver = true), undefined),
  );
  const tell = async (what, isLate) => {
    const body = JSON.stringify({ CheckpointToken, ...what });
    while (!isLate()) {
      const status = await statusOf(url, body).catch(() => 503);
      if (status < 500 && status !== 429) return status === 200; // else the call counts no more, or nobody wants to know
      await pause(PAUSE_MS);
    }
    return false;
  };
  const isLong = new Promise((resolve) => {
    const timer = setTimeout(resolve, LONG_MS, true);
    ended.then(() => resolve(clearTimeout(timer)));
  });
  if (!(await isLong) || !(await tell({}, () => isOver))) return;
  const Output = await ended;
  const latest = now() + ANSWER_MS;
  if (Output && typeof Output === 'object') await tell({ Output }, () => now() > latest);
}

function pause(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

/** Return the status of the answer to a GET, or with a body to a POST. */
function statusOf(url, body) {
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

/** Return who calls a durable function; null: it is none. */
function platformOf({ durable, durableUrl, functionName }) {
  if (durable === 'false') return null;
  return durable === 'replays' ? new Replays() : new Platform(durableUrl, functionName);
}

module.exports = { follow, platformOf, unfollowed };

'use strict';
// Isolates events that may crash the process.
//
// An event can crash the process, for example by running out of memory, and all invocations in flight fail with it. The
// Broker redelivers them at the same times. They would crash with that event on every retry, until all are dead
// letters.
//
// To prevent this, a file holds a digest of each event in flight. It is in the temporary folder, which outlives the
// container. A new process treats these events as suspects: they run alone, after all others. Each further crash delays
// an event more, so that innocent events complete first.
//
// The two writes cost 5% of a small invocation, so serial invocations are not tracked after the first thousand. An
// event that crashes the process is redelivered soon after the restart, when tracking is active again.

const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { now } = require('./context');
const logs = require('./logs');
const records = require('./records');

const FILE = '.knative-lambda-calls';
const SLOTS = 512; // each holds an event digest and a start time in seconds; further invocations are not tracked
const SUSPECT_TTL_SECONDS = 600;
const DELAY_PER_CRASH_MS = 300; // a suspect's delay per crash, so that other events go first
const DRAIN_MS = 5000; // how long a suspect waits for running invocations, and others for it
const QUEUE_MS = 15_000; // a suspect's longest queue time; all waits fit into Knative's timeout margin
const POLL_MS = 10;
const MAX_TRACKED_SERIAL_INVOCATIONS = 1000;

/** Tracks the events in flight, and those that may have crashed an earlier process. */
class Suspects {
  slotsByDigest = new Map(); // each suspect's slots by digest, one per crash
  #file = null;
  #slots = new Uint32Array(2 * SLOTS);
  #free = [];
  #serialInvocations = 0;
  #queue = []; // the crash counts of the queued invocations
  #isolated = null; // the suspect that was admitted last

  constructor() {
    const name = path.join(os.tmpdir(), FILE);
    try {
      const { O_RDWR, O_CREAT, O_NOFOLLOW } = fs.constants;
      this.#file = fs.openSync(name, O_RDWR | O_CREAT | O_NOFOLLOW, 0o600);
      fs.readSync(this.#file, this.#slots);
    } catch {
      return; // the folder is missing or read-only, so nothing is tracked
    }
    process.on('exit', () => fs.rmSync(name, { force: true }));
    const oldest = now() / 1000 - SUSPECT_TTL_SECONDS;
    for (let slot = 0; slot < SLOTS; slot += 1) {
      const digest = this.#slots[2 * slot];
      if (digest && this.#slots[2 * slot + 1] > oldest) this.slotsByDigest.set(digest, [...(this.slotsByDigest.get(digest) ?? []), slot]);
      else this.#free.push(slot);
    }
    if (this.slotsByDigest.size) setTimeout(() => this.#clearAllSuspects(), SUSPECT_TTL_SECONDS * 1000).unref();
  }

  /** Wait until an invocation may start. A suspect waits for all others, and the others wait for a running suspect. */
  async isolate(call, running) {
    const crashCount = this.slotsByDigest.get(digestOf(call))?.length ?? 0;
    if (crashCount) {
      // The process that crashed during the previous attempt could not report this.
      const failure = { code: 'RUNTIME_ERROR', message: "the function's process ended during this call" };
      logs.write('error', 'wrapper', 'the event was not handled', { error_code: failure.code, error: failure.message }, call.context);
      await records.sender?.add(call.context, 0, failure);
      await sleep(crashCount * DELAY_PER_CRASH_MS);
    }
    this.#queue.push(crashCount);
    const queueDeadline = now() + (crashCount ? QUEUE_MS : DRAIN_MS);
    while (now() < queueDeadline && (this.#isolated?.done || crashCount > Math.min(...this.#queue))) await sleep(POLL_MS);
    this.#queue.splice(this.#queue.indexOf(crashCount), 1);
    if (!crashCount) return;
    this.#isolated = call;
    const drainDeadline = now() + DRAIN_MS;
    while (now() < drainDeadline && running.size) await sleep(POLL_MS);
  }

  /** Track the running invocations. The last one has just started. */
  track(running) {
    if (running.size === 1 && (this.#serialInvocations += 1) > MAX_TRACKED_SERIAL_INVOCATIONS) return;
    for (const call of running) if (call.slot === null) this.#trackOne(call);
  }

  /** Stop tracking or suspecting an invocation that ended without a crash. */
  release(call) {
    if (call.slot !== null) this.#clear(call.slot);
    if (this.slotsByDigest.size) this.#clearSuspect(digestOf(call));
  }

  #trackOne(call) {
    if (this.#file === null || !this.#free.length) return;
    call.slot = this.#free.pop();
    this.#write(call.slot, digestOf(call), now() / 1000);
  }

  #clear(slot) {
    this.#write(slot, 0, 0);
    this.#free.push(slot);
  }

  #write(slot, digest, startSeconds) {
    this.#slots[2 * slot] = digest;
    this.#slots[2 * slot + 1] = startSeconds;
    try {
      fs.writeSync(this.#file, this.#slots, 8 * slot, 8, 8 * slot);
    } catch {
      this.#file = null;
    }
  }

  #clearSuspect(digest) {
    for (const slot of this.slotsByDigest.get(digest) ?? []) this.#clear(slot);
    this.slotsByDigest.delete(digest);
  }

  #clearAllSuspects() {
    for (const digest of [...this.slotsByDigest.keys()]) this.#clearSuspect(digest);
  }
}

/** Return a nonzero FNV-1a hash of the event's source and ID. */
function digestOf({ context: { event } }) {
  let digest = 0x811c9dc5;
  for (const text of [event.source, event.id]) {
    for (let index = 0; index < text.length; index += 1) digest = Math.imul(digest ^ text.charCodeAt(index), 0x01000193);
  }
  return digest >>> 0 || 1;
}

function sleep(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

module.exports = { Suspects };

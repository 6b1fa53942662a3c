'use strict';
// An AWS SDK plugin for replays. It records each operation that would start, and blocks it.
//
// The SDK awaits its plugins before it runs a step, but ignores their errors. The plugin therefore never resolves.

const { AsyncLocalStorage } = require('node:async_hooks');

const QUIET_MS = 50; // how long other branches may continue after one is blocked
const NEVER = new Promise(() => {});
const replay = new AsyncLocalStorage();

class Guard {
  async onOperationStart(info) {
    if (!info.isReplay) await replay.getStore()?.block(info);
  }

  async onOperationAttemptStart(info) {
    await replay.getStore()?.block(info);
  }

  wrapOperationAttemptFn() {
    return NEVER;
  }
}

/** One replay. `next` lists the blocked operations. */
class Replay {
  next = [];
  #timer = null;
  #resolveOver;
  // Resolves to PENDING soon after an operation is blocked.
  over = new Promise((resolve) => (this.#resolveOver = resolve));

  /** Run a function and record its operations in this replay. */
  run(call) {
    return replay.run(this, call);
  }

  block({ type, name = '' }) {
    this.next.push({ type, name });
    this.#timer ??= setTimeout(() => this.#resolveOver({ Status: 'PENDING' }), QUIET_MS);
    this.#timer.refresh();
    return NEVER;
  }
}

let resolveLoaded;
const isLoaded = new Promise((resolve) => (resolveLoaded = resolve)); // resolves if the SDK supports these plugins

const durableExecutionPluginProvider = {
  pluginApiVersion: 1,
  pluginType: Guard,
  createPlugin() {
    resolveLoaded(true);
    return new Guard();
  },
};

module.exports = { Replay, durableExecutionPluginProvider, isLoaded };

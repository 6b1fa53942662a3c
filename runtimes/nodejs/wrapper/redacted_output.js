'use strict';
// Removes the values of secrets from everything that the function and its child processes print.
// runtimes/python/wrapper/redacted_output.py explains the design. Strings here have one character for each byte, so that
// binary output stays as it is.

const fs = require('node:fs');

// With secrets, start.sh has moved the options. They are restored before the secrets are read, because they can be one.
const CHILD_OPTIONS = process.env.KNATIVE_LAMBDA_NODE_OPTIONS;
delete process.env.KNATIVE_LAMBDA_NODE_OPTIONS;
if (CHILD_OPTIONS) process.env.NODE_OPTIONS = CHILD_OPTIONS;

const { SPELLINGS, redactLine } = require('./secret_values');

const MARK = '\x1e';
const OWN_LINE = new RegExp(`${MARK}(\\d+) ([^${MARK}]*)$`);
const MAX_UNFINISHED_BYTES = 8 * 1024 * 1024;
const MAX_MARKED_BYTES = MAX_UNFINISHED_BYTES / 2;
const MAX_PIPE_BYTES = 1024 * 1024;
// The ends of the named pipes that start.sh has opened. Those of `spawn` are sockets, which a program cannot open as /dev/stdout.
const [OUTPUT_PIPE, ERROR_PIPE, OUTPUT_SOURCE, ERROR_SOURCE] = [3, 4, 5, 6];
const FORWARDED = ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'];
const IS_RELAYED = 'KNATIVE_LAMBDA_RELAYED' in process.env;
delete process.env.KNATIVE_LAMBDA_RELAYED;

/** Run the runtime in a child process if the function has secrets. Return whether this process is now the relay. */
function startRelay() {
  if (CHILD_OPTIONS === undefined) return false;
  const { constants } = require('node:os');
  const [output, errors] = [new Stream(OUTPUT_SOURCE, 1), new Stream(ERROR_SOURCE, 2)];
  const child = require('node:child_process').spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
    env: { ...process.env, KNATIVE_LAMBDA_RELAYED: '1' },
    stdio: ['inherit', OUTPUT_PIPE, ERROR_PIPE],
  });
  for (const signal of FORWARDED) process.on(signal, () => child.kill(signal));
  child.on('exit', (status, signal) => {
    errors.end();
    output.end();
    process.exit(status ?? 128 + constants.signals[signal]);
  });
  return true;
}

/** Write the wrapper's own lines to standard output, in one system call, so that they never interleave with prints. */
function writeOwnLines(text) {
  const mark = (line) => {
    const length = Buffer.byteLength(line) - 1;
    return length <= MAX_MARKED_BYTES ? `${MARK}${length} ${line}` : line;
  };
  writeAll(1, Buffer.from(IS_RELAYED ? text.replace(/[^\n]*\n/g, mark) : text));
}

/** Passes a pipe on in whole lines, because a value can be written in several parts. */
class Stream {
  #source;
  #target;
  #unfinished = '';

  constructor(source, target) {
    [this.#source, this.#target] = [source, target];
    new (require('node:net').Socket)({ fd: source, writable: false }).on('data', (bytes) => this.#copy(bytes));
  }

  /** Pass on the rest, without waiting for other processes that still have the pipe. */
  end() {
    const bytes = Buffer.allocUnsafe(MAX_PIPE_BYTES);
    try {
      this.#copy(bytes.subarray(0, fs.readSync(this.#source, bytes)));
    } catch {
      // the pipe is empty
    }
    if (this.#unfinished) this.#write(`${redactLine(this.#unfinished)}\n`);
  }

  #copy(bytes) {
    this.#unfinished += bytes.toString('latin1');
    if (!bytes.includes('\n') && this.#unfinished.length <= MAX_UNFINISHED_BYTES) return;
    const lines = this.#unfinished.split('\n');
    const rest = lines.pop();
    let [output, printed] = ['', ''];
    for (const line of lines) {
      const marked = OWN_LINE.exec(line);
      if (marked && Number(marked[1]) === marked[2].length) {
        output += `${marked[2]}\n`;
        printed += line.slice(0, marked.index);
      } else {
        output += `${redactLine(printed + line)}\n`;
        printed = '';
      }
    }
    this.#unfinished = printed + rest;
    if (this.#unfinished.length > MAX_UNFINISHED_BYTES) {
      const kept = SPELLINGS.reduce((longest, { length }) => Math.max(longest, length), 1); // the end may be the start of a value
      const redacted = redactLine(this.#unfinished);
      output += redacted.slice(0, -kept);
      this.#unfinished = redacted.slice(-kept);
    }
    this.#write(output);
  }

  #write(text) {
    writeAll(this.#target, Buffer.from(text, 'latin1'));
  }
}

/** Errors from a closed output are ignored. */
function writeAll(descriptor, bytes) {
  for (let rest = bytes; rest.length; ) {
    try {
      rest = rest.subarray(fs.writeSync(descriptor, rest));
    } catch (error) {
      if (error.code !== 'EAGAIN') return;
    }
  }
}

module.exports = { startRelay, writeOwnLines };

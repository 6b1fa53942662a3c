'use strict';
// Removes the values of secrets from what the function and its own server print.

const { redactBytes } = require('./secret_values');

const MAX_UNFINISHED_CHARACTERS = 256 * 1024;

/** Holds output back until its line ends, because a value can be written in several parts. */
class LineFilter {
  #unfinished = ''; // one character for each byte, so that binary output stays as it is

  /** Add bytes, and return the redacted lines that they complete. */
  add(bytes) {
    const text = bytes.toString('latin1');
    const end = this.#unfinished.length + text.length < MAX_UNFINISHED_CHARACTERS ? text.lastIndexOf('\n') + 1 : text.length;
    const lines = end ? this.#unfinished + text.slice(0, end) : '';
    this.#unfinished = end ? text.slice(end) : this.#unfinished + text;
    return Buffer.from(redactBytes(lines), 'latin1');
  }

  /** Return the redacted rest. */
  end() {
    return this.#unfinished ? this.add(Buffer.from('\n')) : '';
  }
}

/** Patch the standard streams when they are first used. */
function install() {
  for (const name of ['stdout', 'stderr']) {
    const descriptor = Object.getOwnPropertyDescriptor(process, name);
    const get = () => {
      Object.defineProperty(process, name, descriptor);
      return patch(process[name]);
    };
    Object.defineProperty(process, name, { ...descriptor, get });
  }
}

function patch(stream) {
  const [write, filter] = [stream.write.bind(stream), new LineFilter()];
  stream.write = (chunk, ...options) => {
    const bytes = Buffer.from(chunk, typeof options[0] === 'string' ? options[0] : undefined);
    return write(filter.add(bytes), options.find((option) => typeof option === 'function'));
  };
  process.on('exit', () => write(filter.end()));
  return stream;
}

/** Pass a child process's pipes on in whole lines. */
function relay(child) {
  for (const name of ['stdout', 'stderr']) {
    const filter = new LineFilter();
    // A write of the standard stream itself would be filtered a second time.
    const write = (bytes) => Object.getPrototypeOf(process[name]).write.call(process[name], bytes);
    child[name].on('data', (bytes) => write(filter.add(bytes))).on('end', () => write(filter.end()));
    process.on('exit', () => write(filter.end()));
  }
}

module.exports = { install, relay };

'use strict';
// Adds the invocation's ID to each line that a handler prints, so that concurrent invocations can be told apart.
//
// The ID is the line's last field, in JSON if the line is a JSON object and otherwise in logfmt. The control plane
// removes it for display. Output from outside of a running invocation, and binary output, is unchanged.

const MAX_UNFINISHED_CHARACTERS = 256 * 1024; // a line is ended when it reaches this length
const SAFE_ID = /^[\w.:-]{1,64}$/; // an event's sender can choose the ID; with any other, the output is unchanged

const printingCalls = new Set(); // running invocations that have printed

/** Patch the standard streams when they are first used. `current` returns the running invocation, if any. */
function install(current) {
  process.on('exit', () => printingCalls.forEach(end));
  for (const name of ['stdout', 'stderr']) {
    const descriptor = Object.getOwnPropertyDescriptor(process, name);
    const get = () => {
      Object.defineProperty(process, name, descriptor);
      return patch(process[name], current);
    };
    Object.defineProperty(process, name, { ...descriptor, get });
  }
}

function patch(stream, current) {
  const write = stream.write.bind(stream);
  stream.write = (text, ...options) => {
    const call = current();
    const isText = typeof text === 'string' && (typeof options[0] !== 'string' || /^utf-?8$/i.test(options[0]));
    // A timer or a connection that outlives its invocation may work for other ones.
    if (!call?.done || !isText) return write(text, ...options);
    call.unfinishedLines ??= new Map();
    printingCalls.add(call);
    const start = call.unfinishedLines.get(stream)?.text ?? '';
    const lines = text.split('\n');
    lines[0] = start + lines[0];
    const rest = lines.at(-1).length < MAX_UNFINISHED_CHARACTERS ? lines.pop() : '';
    call.unfinishedLines.set(stream, { text: rest, write });
    return write(lines.map((line) => addId(line, call.context.invocationId)).join(''), ...options);
  };
  return stream;
}

/** End an invocation's unfinished lines. */
function end(call) {
  for (const { text, write } of call.unfinishedLines.values()) {
    if (text) write(addId(text, call.context.invocationId));
  }
  call.unfinishedLines = null;
  printingCalls.delete(call);
}

function addId(text, invocationId) {
  if (!SAFE_ID.test(invocationId)) return `${text}\n`;
  const line = text.endsWith('\r') ? text.slice(0, -1) : text; // otherwise the ID overwrites the line in a terminal
  if (line.startsWith('{"') && line.endsWith('}')) return `${line.slice(0, -1)},"kn_invocation":"${invocationId}"}\n`;
  return `${line} kn_invocation=${invocationId}\n`;
}

module.exports = { end, install };

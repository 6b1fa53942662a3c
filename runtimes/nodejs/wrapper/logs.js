'use strict';
// Writes structured logs to standard output, one JSON object per line, with the invocation's IDs. Output from
// console.log stays on separate lines; see printed_lines.js.

const { format } = require('node:util');
const { isError, stackOf, formatError } = require('./error_texts');
const { writeOwnLines } = require('./redacted_output');
const { redactJson, redactSecrets } = require('./secret_values');
const { LEVELS } = require('./settings');

const RESERVED_FIELDS = new Set(['timestamp', 'level', 'message', 'logger', 'service', 'third_party_id', 'parser_id']);
const INVOCATION_FIELDS = ['correlation_id', 'invocation', 'cloudevent', 'trace_id', 'span_id', 'trace_flags'];
const RESERVED_INVOCATION_FIELDS = new Set([...RESERVED_FIELDS, ...INVOCATION_FIELDS]);
const PLAIN = /^[\x20\x21\x23-\x5b\x5d-\x7e]*$/;
const RANK = { debug: 0, info: 1, warning: 2, error: 3, critical: 4 };

const FLUSH_MS = 20;
const FLUSH_CHARACTERS = 32 * 1024;

let buffered = '';
let timer = null;
let prefix = '"service":{"name":"","namespace":""},"third_party_id":"","parser_id":""';
let threshold = RANK.info;

/** Set the log level and the fields that every line has. */
function configure(settings) {
  threshold = RANK[settings.logLevel];
  const service = { name: settings.functionName, namespace: settings.functionNamespace };
  prefix = JSON.stringify({ service, third_party_id: settings.thirdPartyId, parser_id: settings.parserId });
  prefix = prefix.slice(1, -1);
  for (const name of ['stdout', 'stderr']) makeBlocking(name);
}

/**
 * Make a standard stream blocking, so that the function's output is complete and in order. Otherwise Node.js defers the
 * rest of a line when the reader is slow, and loses it on exit. This is lazy, because creating the stream takes
 * milliseconds.
 */
function makeBlocking(name) {
  const descriptor = Object.getOwnPropertyDescriptor(process, name);
  const get = () => {
    Object.defineProperty(process, name, descriptor);
    process[name]._handle?.setBlocking?.(true);
    return process[name];
  };
  Object.defineProperty(process, name, { ...descriptor, get });
}

/**
 * Log a successful invocation. The line is buffered for at most FLUSH_MS, because a system call per line would cost
 * more than the rest of the wrapper. It may be lost if the process is killed.
 */
function writeSuccess(context, durationMs, http) {
  if (RANK.info < threshold) return;
  const head = `{"timestamp":"${timestamp()}","level":"info","message":"the event was handled","logger":"wrapper",${prefix}`;
  const request = http ? `,"http":{"method":"${http.method}","path":${quoted(redactSecrets(http.path))},"status":${http.status}}` : '';
  buffered += `${head}${invocationFields(context, durationMs)}${request}}\n`;
  if (buffered.length >= FLUSH_CHARACTERS) flush();
  else timer ??= setTimeout(flush, FLUSH_MS).unref();
}

/** Write a preformatted line, regardless of the log level. */
function writeLine(line) {
  flush();
  writeOwnLines(line);
}

/** Write the buffered lines. */
function flush() {
  clearTimeout(timer);
  timer = null;
  if (!buffered) return;
  const text = buffered;
  buffered = '';
  writeOwnLines(text);
}

/** Write one line immediately. `context` identifies the invocation. Reserved names in `fields` get the suffix `_`. */
function write(level, name, message, fields, context) {
  if (RANK[level] < threshold) return;
  flush();
  writeOwnLines(formatLine(level, name, redactSecrets(message), fields, context));
}

/** Log an error from background work. It does not affect other invocations, so the function keeps running. */
function writeBackgroundError(message, error, context) {
  write('error', 'wrapper', message, { error: formatError(error), stack: stackOf(error) }, context);
}

/** Return a string as JSON. Most strings need no escaping, so they skip the cost of JSON.stringify. */
function quoted(text) {
  return PLAIN.test(text) ? `"${text}"` : JSON.stringify(text);
}

function formatLine(level, name, message, fields, context) {
  const head = `{"timestamp":"${timestamp()}","level":"${level}","message":${quoted(String(message))}`;
  if (!context) return `${head},"logger":"${name}",${prefix}${extraFields(fields, RESERVED_FIELDS)}}\n`;
  const duration = name === 'wrapper' ? fields?.duration_ms : undefined;
  const call = invocationFields(context, duration);
  return `${head},"logger":"${name}",${prefix}${call}${extraFields(fields, RESERVED_INVOCATION_FIELDS, duration !== undefined)}}\n`;
}

/** Return an object with a method for each level. */
function logger(name, context) {
  const bound = {};
  for (const level of LEVELS) {
    bound[level] = (...args) => write(level, name, ...parseLogArguments(args), context);
  }
  bound.warn = bound.warning;
  return bound;
}

/**
 * Split a logger's arguments into a message and fields. The usual form is a string and an object. As in other loggers,
 * the object may come first or alone, or be an error. Other arguments are formatted as by console.log.
 */
function parseLogArguments(args) {
  const error = args.find(isError);
  const fields = args.find((arg) => !isError(arg) && Object.prototype.toString.call(arg) === '[object Object]');
  const messageArgs = args.filter((arg) => arg !== error && arg !== fields);
  while (messageArgs.length > 1 && messageArgs.at(-1) === undefined) messageArgs.pop();
  if (messageArgs.length) return [format(...messageArgs), error ? { error, ...fields } : fields];
  if (error) return [formatError(error), { stack: stackOf(error), ...fields }];
  const { message = '', ...others } = fields ?? {};
  return [format(message), others];
}

function invocationFields(context, durationMs) {
  const { event, trace } = context;
  const duration = durationMs === undefined ? '' : `,"duration_ms":${durationMs}`;
  const ids =
    `,"correlation_id":${quoted(context.correlationId)}` +
    `,"invocation":{"id":${quoted(context.invocationId)},"cold_start":${context.coldStart}${duration}}` +
    `,"cloudevent":{"id":${quoted(event.id)},"type":${quoted(event.type)},"source":${quoted(event.source)}}`;
  if (!trace.traceId) return ids;
  return `${ids},"trace_id":"${trace.traceId}","span_id":"${trace.spanId}","trace_flags":"${trace.flags}"`;
}

/** Format the caller's fields. The first error among them becomes a string, and its stack a separate field. */
function extraFields(fields, reserved, withoutDuration) {
  let text = '';
  let stack = '';
  for (const key in fields) {
    if (withoutDuration && key === 'duration_ms') continue;
    let value = fields[key];
    if (!stack && isError(value) && !('stack' in fields)) {
      stack = stackOf(value);
      value = formatError(value);
    }
    text += `,${quoted(reserved.has(key) ? `${key}_` : redactSecrets(key))}:${encode(value)}`;
  }
  return stack ? `${text},"stack":${quoted(stack)}` : text;
}

function encode(value) {
  if (typeof value === 'string') return quoted(redactSecrets(value));
  try {
    return redactJson(JSON.stringify(value, jsonReplacer) ?? quoted(String(value)));
  } catch {
    return quoted(redactSecrets(format(value))); // it has circular references
  }
}

/** Convert values that JSON cannot represent, and redact secrets. */
function jsonReplacer(key, value) {
  const original = Object.getOwnPropertyDescriptor(this, key)?.value ?? value; // before toJSON, without running a getter again
  if (isError(original)) return stackOf(original) || formatError(original);
  if (typeof value === 'string') return redactSecrets(value);
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value);
  if (value instanceof Map) return Object.fromEntries(value);
  return value instanceof Set ? [...value] : value;
}

let second = 0;
let secondText = '';

function timestamp() {
  const time = Date.now();
  const epochSecond = Math.floor(time / 1000);
  if (epochSecond !== second) {
    second = epochSecond;
    secondText = new Date(epochSecond * 1000).toISOString().slice(0, 20);
  }
  return `${secondText}${String(time - epochSecond * 1000).padStart(3, '0')}Z`;
}

module.exports = { configure, flush, logger, quoted, write, writeBackgroundError, writeLine, writeSuccess };

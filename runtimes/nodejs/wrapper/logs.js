'use strict';
// Structured logs on standard output: one JSON object a line, with the ids of the call that it belongs to.
// What a parser prints with console.log stays as it is, on lines of its own.

const fs = require('node:fs');
const { format } = require('node:util');
const { isError, stackOf, textOf } = require('./error_texts');
const { LEVELS } = require('./settings');

const OWN = new Set(['timestamp', 'level', 'message', 'logger', 'service', 'third_party_id', 'parser_id']);
const OF_CALLS = ['correlation_id', 'invocation', 'cloudevent', 'trace_id', 'span_id', 'trace_flags'];
const OWN_OF_CALLS = new Set([...OWN, ...OF_CALLS]);
const PLAIN = /^[\x20\x21\x23-\x5b\x5d-\x7e]*$/;
const RANK = { debug: 0, info: 1, warning: 2, error: 3, critical: 4 };

const FLUSH_MS = 20;
const FLUSH_CHARACTERS = 32 * 1024;

let waiting = '';
let timer = null;
let prefix = '"service":{"name":"","namespace":""},"third_party_id":"","parser_id":""';
let threshold = RANK.info;

/** Fix the level from which on lines are written, and the fields that all of them have. */
function configure(settings) {
  threshold = RANK[settings.logLevel];
  const service = { name: settings.functionName, namespace: settings.functionNamespace };
  prefix = JSON.stringify({ service, third_party_id: settings.thirdPartyId, parser_id: settings.parserId });
  prefix = prefix.slice(1, -1);
  for (const name of ['stdout', 'stderr']) printAtOnce(name);
}

/**
 * Have the function's prints written whole, and before what follows. Node.js writes the rest of a line later if the log's
 * reader is late, and never if the process ends. The stream is only made once it is used, which takes milliseconds.
 */
function printAtOnce(name) {
  const made = Object.getOwnPropertyDescriptor(process, name);
  const get = () => {
    Object.defineProperty(process, name, made);
    process[name]._handle?.setBlocking?.(true);
    return process[name];
  };
  Object.defineProperty(process, name, { ...made, get });
}

/**
 * Write the line that a successful call ends with. It waits for others, for FLUSH_MS at most, since a system call for each
 * would cost a call more than all else that the wrapper does. A process that is killed may lose it.
 */
function writeSuccess(context, durationMs, http) {
  if (RANK.info < threshold) return;
  const head = `{"timestamp":"${timestamp()}","level":"info","message":"the event was handled","logger":"wrapper",${prefix}`;
  const request = http ? `,"http":{"method":"${http.method}","path":${quoted(http.path)},"status":${http.status}}` : '';
  waiting += `${head}${callFields(context, durationMs)}${request}}\n`;
  if (waiting.length >= FLUSH_CHARACTERS) flush();
  else timer ??= setTimeout(flush, FLUSH_MS).unref();
}

/** Write a whole line as it is, whatever the level. */
function writeLine(line) {
  flush();
  emit(line);
}

/** Write what waits. */
function flush() {
  clearTimeout(timer);
  timer = null;
  if (!waiting) return;
  const text = waiting;
  waiting = '';
  emit(text);
}

/** Write one line at once; `context` is the call that it belongs to, `fields` get `_` behind names that are taken. */
function write(level, name, message, fields, context) {
  if (RANK[level] < threshold) return;
  flush();
  emit(lineOf(level, name, message, fields, context));
}

/** Write an error that came after its call, or beside it: other calls have nothing to do with it, so the function goes on. */
function writeLate(message, error, context) {
  write('error', 'wrapper', message, { error: textOf(error), stack: stackOf(error) }, context);
}

/** Return a text's JSON form; JSON.stringify has a price that most texts need not pay. */
function quoted(text) {
  return PLAIN.test(text) ? `"${text}"` : JSON.stringify(text);
}

function lineOf(level, name, message, fields, context) {
  const head = `{"timestamp":"${timestamp()}","level":"${level}","message":${quoted(String(message))}`;
  if (!context) return `${head},"logger":"${name}",${prefix}${others(fields, OWN)}}\n`;
  const duration = name === 'wrapper' ? fields?.duration_ms : undefined;
  const call = callFields(context, duration);
  return `${head},"logger":"${name}",${prefix}${call}${others(fields, OWN_OF_CALLS, duration !== undefined)}}\n`;
}

/** Return an object with a method for each level. */
function logger(name, context) {
  const bound = {};
  for (const level of LEVELS) {
    bound[level] = (...said) => write(level, name, ...partsOf(said), context);
  }
  bound.warn = bound.warning;
  return bound;
}

/**
 * Return the message and the fields of what code logs. Usual are a text and an object; as with other loggers the object may
 * come first, or alone, and an error in its place. All else belongs to the text, as with console.log.
 */
function partsOf(said) {
  const error = said.find(isError);
  const fields = said.find((each) => !isError(each) && Object.prototype.toString.call(each) === '[object Object]');
  const texts = said.filter((each) => each !== error && each !== fields);
  while (texts.length > 1 && texts.at(-1) === undefined) texts.pop();
  if (texts.length) return [format(...texts), error ? { error, ...fields } : fields];
  if (error) return [textOf(error), { stack: stackOf(error), ...fields }];
  const { message = '', ...others } = fields ?? {};
  return [format(message), others];
}

function callFields(context, durationMs) {
  const { event, trace } = context;
  const duration = durationMs === undefined ? '' : `,"duration_ms":${durationMs}`;
  const ids =
    `,"correlation_id":${quoted(context.correlationId)}` +
    `,"invocation":{"id":${quoted(context.invocationId)},"cold_start":${context.coldStart}${duration}}` +
    `,"cloudevent":{"id":${quoted(event.id)},"type":${quoted(event.type)},"source":${quoted(event.source)}}`;
  if (!trace.traceId) return ids;
  return `${ids},"trace_id":"${trace.traceId}","span_id":"${trace.spanId}","trace_flags":"${trace.flags}"`;
}

/** Return the fields that the platform has not; the first error among them is a text, with its stack beside it. */
function others(fields, taken, withoutDuration) {
  let text = '';
  let stack = '';
  for (const key in fields) {
    if (withoutDuration && key === 'duration_ms') continue;
    let value = fields[key];
    if (!stack && isError(value) && !('stack' in fields)) {
      stack = stackOf(value);
      value = textOf(value);
    }
    text += `,${quoted(taken.has(key) ? `${key}_` : key)}:${encode(value)}`;
  }
  return stack ? `${text},"stack":${quoted(stack)}` : text;
}

function encode(value) {
  if (typeof value === 'string') return quoted(value);
  try {
    return JSON.stringify(value, plain) ?? quoted(String(value));
  } catch {
    return quoted(format(value)); // it has circles
  }
}

/** Return what JSON can hold of a value. */
function plain(key, value) {
  if (isError(this[key])) return stackOf(this[key]) || textOf(this[key]);
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value);
  if (value instanceof Map) return Object.fromEntries(value);
  return value instanceof Set ? [...value] : value;
}

/** One system call a line, so that lines and prints never mix; a closed output is no reason to fail a call. */
function emit(line) {
  let rest = Buffer.from(line);
  while (rest.length) {
    try {
      rest = rest.subarray(fs.writeSync(1, rest));
    } catch (error) {
      if (error.code !== 'EAGAIN') return;
    }
  }
}

let second = 0;
let secondText = '';

function timestamp() {
  const time = Date.now();
  const whole = Math.floor(time / 1000);
  if (whole !== second) {
    second = whole;
    secondText = new Date(whole * 1000).toISOString().slice(0, 20);
  }
  return `${secondText}${String(time - whole * 1000).padStart(3, '0')}Z`;
}

module.exports = { configure, flush, logger, quoted, write, writeLate, writeLine, writeSuccess };

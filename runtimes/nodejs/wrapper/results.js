'use strict';
// Results of handlers to JSON text, or to a failure that names the value that is not JSON.

const { Stream } = require('node:stream');
const { DIRECT_SOURCE } = require('./events');
const failures = require('./call_failures');

const MAX_RESULT_BYTES = 8 * 1024 * 1024 - 16 * 1024; // of an event: the Broker takes 8 MiB, with fields about the call
const ALLOWED = 'return objects, arrays, strings, numbers, booleans and null, or a Response';
const SUSPECT = /null|\{(?:\}|"0":|"type":"Buffer")/; // only these may stand for what JSON does not have
const EMPTIED = /^(?:Map|Set|WeakMap|WeakSet|Promise|Error)$/; // what was refused before HANDLER_EVENT, if it has no keys
const JSON_TYPE = /^application\/(?:[^;]+\+)?json\b/i;
const TEXT_TYPE = /^text\/|[/+](?:javascript|x-www-form-urlencoded|xml|yaml)\b|;\s*charset=/i;
const UNDONE = new Set(['content-encoding', 'content-length', 'transfer-encoding']); // by fetch, in what it returns

/**
 * Return { result } or { failure }. A function that is `older` than HANDLER_EVENT keeps what JSON.stringify makes of
 * bytes, invalid dates and most objects that hide what they hold.
 */
function outcomeOf(value, older = false) {
  try {
    const result = JSON.stringify(value === undefined ? null : value);
    const found = result === undefined || SUSPECT.test(result) ? faultOf(value, older) : '';
    return found ? refused(found) : { result };
  } catch (error) {
    return refused(reasonOf(value, older, error));
  }
}

function refused(why) {
  const message = `the handler's result is not JSON-serializable: ${why}; ${ALLOWED}`;
  return { failure: failures.fromError(new failures.ResultNotJson(message)) };
}

function reasonOf(value, older, error) {
  try {
    return faultOf(value, older) || String(error?.message).split('\n')[0];
  } catch {
    return String(error?.message).split('\n')[0];
  }
}

/** Return where in a value there is what JSON does not have, and what it is; empty if there is nothing. */
function faultOf(given, older, place = '', key = '', above = []) {
  const told = (what) => `${place.replace(/^\./, '') || 'it'} is ${what}`;
  const value = typeof given?.toJSON === 'function' ? given.toJSON(key) : given;
  if (typeof value === 'bigint') return told('a BigInt');
  if (typeof value === 'number') return Number.isFinite(value) ? '' : told(String(value));
  if (!place && (typeof value === 'function' || typeof value === 'symbol')) return told(`a ${typeof value}`);
  if (value === null && given !== null && tagOf(given) === 'Date' && !older) return told('an invalid Date');
  if (value === null || typeof value !== 'object') return '';
  if (above.includes(value)) return told('a circular reference');
  const keys = Object.keys(value);
  if (older ? !keys.length && EMPTIED.test(tagOf(value)) : isLost(given, value, keys)) return told(nameOf(given));
  for (const each of keys) {
    const step = Array.isArray(value) ? `[${each}]` : /^[\w$]+$/.test(each) ? `.${each}` : `[${JSON.stringify(each)}]`;
    const found = faultOf(value[each], older, place + step, each, [...above, value]);
    if (found) return found;
  }
  return '';
}

/** Say whether JSON tells nothing of what an object holds: bytes, streams, and what shows it by methods and getters only. */
function isLost(given, value, keys) {
  if (ArrayBuffer.isView(given) || value instanceof Stream) return true;
  if (keys.length || Array.isArray(value) || JSON.stringify(value) !== '{}') return false;
  return tagOf(value) !== 'Object' || hasGetters(Object.getPrototypeOf(value));
}

/** An object of a class without getters may well be empty. */
function hasGetters(prototype) {
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false; // no class
  return Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get);
}

/** Return an object's kind as the language itself and the web's classes give it; `Object` for most others. */
function tagOf(value) {
  return Object.prototype.toString.call(value).slice(8, -1);
}

function nameOf(value) {
  const made = value.constructor?.name;
  const name = made && made !== 'Object' ? made : tagOf(value);
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`;
}

/** Refuse a result that the Broker would refuse, and then ask for again; direct calls have none. */
function deliverable(context, outcome) {
  const { result = '', seconds } = outcome;
  if (result.length * 3 <= MAX_RESULT_BYTES || context.event.source === DIRECT_SOURCE) return outcome;
  const size = Buffer.byteLength(result);
  return size <= MAX_RESULT_BYTES ? outcome : { failure: failures.tooLong(size, MAX_RESULT_BYTES), seconds };
}

/**
 * Return what a handler could have returned instead of the web's Response, which those for other platforms return: an
 * object with statusCode, headers and body. Bytes become base64. Rejects if the body cannot be read.
 */
async function unpacked(response) {
  const bytes = Buffer.from(await response.arrayBuffer());
  const headers = {};
  const cookies = [];
  for (const [name, value] of response.headers) {
    if (name === 'set-cookie') cookies.push(value);
    else if (!response.url || !UNDONE.has(name)) headers[name] = value;
  }
  const result = { statusCode: response.status, headers, ...bodyOf(bytes, headers['content-type'] ?? '') };
  return cookies.length ? { ...result, cookies } : result;
}

function bodyOf(bytes, type) {
  if (!bytes.length) return { body: null };
  if (JSON_TYPE.test(type)) return { body: JSON.parse(bytes.toString()) };
  if (TEXT_TYPE.test(type)) return { body: bytes.toString() };
  return { body: bytes.toString('base64'), isBase64Encoded: true };
}

module.exports = { UNDONE, deliverable, outcomeOf, unpacked };

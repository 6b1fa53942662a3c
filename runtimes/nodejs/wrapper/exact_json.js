'use strict';
// JSON whose integers keep their digits: one that a number cannot hold is a BigInt, and a BigInt is written as an integer.

const { randomUUID } = require('node:crypto');

const { parse: nativeParse, stringify: nativeStringify } = JSON;
const INTEGER = /^-?\d+$/;
const MARK = randomUUID();
const MARKED_INTEGER = new RegExp(`"${MARK}(-?\\d+)"`, 'g');

/** Like JSON.parse. A reviver is several times slower, so only a document with a large number gets one. */
function parse(text, reviver) {
  const value = nativeParse(text);
  if (!hasLargeNumber(value)) return reviver ? nativeParse(text, reviver) : value;
  if (!JSON.rawJSON) require('node:v8').setFlagsFromString('--harmony-json-parse-with-source'); // Node.js 20, on the local platform
  return nativeParse(text, function keepDigits(key, item, context) {
    const exact = typeof item === 'number' && !Number.isSafeInteger(item) && INTEGER.test(context.source) ? BigInt(context.source) : item;
    return typeof reviver === 'function' ? reviver.call(this, key, exact, context) : exact;
  });
}

/** Searching the text for digits would take as long as parsing it. Recursion would limit the depth. */
function hasLargeNumber(document) {
  const parents = [[document]];
  const visit = (item) => {
    if (typeof item === 'number') return Math.abs(item) > Number.MAX_SAFE_INTEGER;
    if (typeof item === 'object' && item !== null) parents.push(item);
    return false;
  };
  while (parents.length) {
    const parent = parents.pop();
    if (Array.isArray(parent)) {
      for (let index = 0; index < parent.length; index++) if (visit(parent[index])) return true;
    } else {
      for (const key in parent) if (visit(parent[key])) return true;
    }
  }
  return false;
}

/**
 * Like JSON.stringify, whose output it never changes. Defining BigInt.prototype.toJSON instead would hide BigInts from
 * the replacers that libraries have for them.
 */
function stringify(value, replacer, space) {
  try {
    return nativeStringify(value, replacer, space);
  } catch (error) {
    if (!/serialize a BigInt/.test(error?.message) || Array.isArray(replacer)) throw error;
  }
  return stringifyWithIntegers(value, typeof replacer === 'function' ? replacer : (key, item) => item, space);
}

/** Write an event's data as it was sent, even if the function has defined its own format for BigInts. */
function stringifyAsSent(data) {
  if (!BigInt.prototype.toJSON) return stringify(data);
  return stringifyWithIntegers(data, function skipToJson(key) {
    return this[key];
  });
}

/** Each BigInt is first a string that no sender can guess. JSON.rawJSON corrupts non-Latin text in some versions. */
function stringifyWithIntegers(value, replacer, space) {
  const json = nativeStringify(value, function markInteger(key, original) {
    const item = replacer.call(this, key, original);
    return typeof item === 'bigint' ? `${MARK}${item}` : item;
  }, space);
  return json.replace(MARKED_INTEGER, '$1');
}

module.exports = { parse, stringify, stringifyAsSent };

'use strict';
// JSON whose integers keep their digits: one that a number cannot hold is a BigInt, and a BigInt is written as an integer.

const { randomUUID } = require('node:crypto');
const { findLargeNumbers } = require('./large_numbers');

const { parse: nativeParse, stringify: nativeStringify } = JSON;
const INTEGER = /^-?\d+$/;
const FIRST_PLACEHOLDER = Number.MAX_SAFE_INTEGER + 1;
const PLACEHOLDER_STEP = 2; // the distance between numbers of that size
const MARK = randomUUID();
const MARKED_INTEGER = new RegExp(`"${MARK}(-?\\d+)"`, 'g');

/**
 * Like JSON.parse. Each large number is first replaced by a placeholder, because a reviver is several times slower.
 * Placeholders are large numbers themselves, so nothing that remains of the text can be mistaken for one.
 */
function parse(source, reviver) {
  const text = `${source}`;
  const spans = findLargeNumbers(text);
  if (!spans.length) return nativeParse(text, reviver);
  if (typeof reviver === 'function') return parseWithReviver(text, reviver);
  const parts = [];
  let copied = 0;
  const numbers = spans.map(({ start, end }, index) => {
    parts.push(text.slice(copied, start), FIRST_PLACEHOLDER + index * PLACEHOLDER_STEP);
    copied = end;
    return text.slice(start, end);
  });
  parts.push(text.slice(copied));
  try {
    return restoreNumbers(nativeParse(parts.join('')), numbers);
  } catch (error) {
    nativeParse(text); // its error quotes what was sent
    throw error;
  }
}

/** Replace the placeholders in a document. Recursion would limit the depth. */
function restoreNumbers(document, numbers) {
  const root = [document];
  const parents = [root];
  let remaining = numbers.length;
  const visit = (parent, key) => {
    const item = parent[key];
    if (typeof item === 'object' && item !== null) {
      parents.push(item);
    } else if (typeof item === 'number' && item >= FIRST_PLACEHOLDER) {
      const digits = numbers[(item - FIRST_PLACEHOLDER) / PLACEHOLDER_STEP];
      parent[key] = INTEGER.test(digits) ? BigInt(digits) : Number(digits);
      remaining--;
    }
  };
  while (remaining && parents.length) {
    const parent = parents.pop();
    if (Array.isArray(parent)) for (let index = 0; index < parent.length; index++) visit(parent, index);
    else for (const key of Object.keys(parent)) visit(parent, key);
  }
  return root[0];
}

function parseWithReviver(text, reviver) {
  if (!JSON.rawJSON) require('node:v8').setFlagsFromString('--harmony-json-parse-with-source'); // Node.js 20, on the local platform
  return nativeParse(text, function keepDigits(key, item, context) {
    const exact = typeof item === 'number' && !Number.isSafeInteger(item) && INTEGER.test(context.source) ? BigInt(context.source) : item;
    return reviver.call(this, key, exact, context);
  });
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

'use strict';
// JSON whose integers keep their digits: one that a number cannot hold is a BigInt, and a BigInt is written as an integer.

const { randomUUID } = require('node:crypto');
const { findLargeNumbers } = require('./large_numbers');

const { parse: nativeParse, stringify: nativeStringify } = JSON;
const INTEGER = /^-?\d+$/;
const FIRST_PLACEHOLDER = Number.MAX_SAFE_INTEGER + 1;
const PLACEHOLDER_STEP = 2; // the distance between numbers of that size
const NO_DOUBLES = new Set();
const MARK = randomUUID();
const MARKED_INTEGER = new RegExp(`"${MARK}(-?\\d+)"`, 'g');

let markCount = 0;
let isMarking = false;

// BigInts have a toJSON only while `stringify` needs it. A lasting one would hide them from the libraries that handle
// them. A replacer, or defining the method for each call, would slow down the values that have no BigInt.
Reflect.setPrototypeOf(BigInt.prototype, new Proxy({}, {
  get: (target, key, receiver) => (key === 'toJSON' && isMarking ? markInteger : Reflect.get(target, key, receiver)),
}));

/**
 * Like JSON.parse. Each large number is first replaced by a placeholder, because a reviver is several times slower.
 * Placeholders are large numbers themselves, so nothing that remains of the text can be mistaken for one.
 * `doubles` has the digits of the large integers that stay numbers.
 */
function parse(source, reviver, doubles = NO_DOUBLES) {
  const text = `${source}`;
  const spans = findLargeNumbers(text);
  if (!spans.length) return nativeParse(text, reviver);
  if (typeof reviver === 'function') return parseWithReviver(text, reviver, doubles);
  const parts = [];
  let copied = 0;
  const numbers = spans.map(({ start, end }, index) => {
    parts.push(text.slice(copied, start), FIRST_PLACEHOLDER + index * PLACEHOLDER_STEP);
    copied = end;
    return toExact(text.slice(start, end), doubles);
  });
  parts.push(text.slice(copied));
  try {
    return restoreNumbers(nativeParse(parts.join('')), numbers);
  } catch (error) {
    nativeParse(text); // its error quotes what was sent
    throw error;
  }
}

function toExact(digits, doubles) {
  return INTEGER.test(digits) && !doubles.has(digits) ? BigInt(digits) : Number(digits);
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
      parent[key] = numbers[(item - FIRST_PLACEHOLDER) / PLACEHOLDER_STEP];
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

function parseWithReviver(text, reviver, doubles) {
  if (!JSON.rawJSON) require('node:v8').setFlagsFromString('--harmony-json-parse-with-source'); // Node.js 20, on the local platform
  return nativeParse(text, function keepDigits(key, item, context) {
    const exact = typeof item === 'number' && Math.abs(item) > Number.MAX_SAFE_INTEGER && context.source ? toExact(context.source, doubles) : item;
    return reviver.call(this, key, exact, context);
  });
}

/**
 * Like JSON.stringify, whose output it never changes. It visits the value once, because that runs the function's code.
 * If the text has BigInts, `onIntegers` gets it, their digits, and a version in which they are strings.
 */
function stringify(value, replacer, space, onIntegers) {
  const [countBefore, wasMarking] = [markCount, isMarking]; // a getter or a toJSON may have called this
  let marked;
  isMarking = typeof replacer !== 'function';
  try {
    marked = nativeStringify(value, isMarking ? replacer : withMarks(replacer), space);
  } finally {
    isMarking = wasMarking;
  }
  if (markCount === countBefore && !wasMarking) return marked;
  const integers = [];
  const json = marked?.replace(MARKED_INTEGER, (_, digits) => (integers.push(digits), digits));
  if (integers.length) onIntegers?.(json, integers, marked);
  return json;
}

/** Each BigInt is first a string that no sender can guess. JSON.rawJSON corrupts non-Latin text in some versions. */
function markInteger() {
  markCount++;
  return `${MARK}${this}`;
}

function withMarks(replacer) {
  return function replaceAndMark(key, original) {
    const item = replacer.call(this, key, original);
    return typeof item === 'bigint' ? markInteger.call(item) : item;
  };
}

/** Write an event's data as it was sent, even if the function has defined its own format for BigInts. */
function stringifyAsSent(data) {
  if (!BigInt.prototype.toJSON) return stringify(data);
  return stringify(data, function skipToJson(key) {
    return this[key];
  });
}

module.exports = { nativeParse, parse, stringify, stringifyAsSent };

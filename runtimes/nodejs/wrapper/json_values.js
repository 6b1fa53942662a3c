'use strict';
// Reads a function's value for JSON, and finds what JSON would lose of it. No I/O.

const { Stream } = require('node:stream');
const { isBoxedPrimitive } = require('node:util').types;

const LEGACY_REJECTED_TAGS = /^(?:Map|Set|WeakMap|WeakSet|Promise|Error)$/; // rejected in legacy mode if without keys

/**
 * Return a copy that has the same JSON as a value, but none of its code: each getter and toJSON has run once. Throws for
 * a cycle. `onLoss` gets a description of each part that JSON cannot represent, and whether legacy mode rejects it too.
 * `convert` may replace each BigInt or number, and gets a function that describes it.
 */
function copyForJson(root, onLoss, convert = (number) => number) {
  const ancestors = [];
  const keys = [];
  const describe = (kind) => `${formatPath(keys.slice(0, ancestors.length)) || 'it'} is ${kind}`;
  const copyChild = (item, key) => {
    if (typeof item === 'string') return item;
    keys[ancestors.length - 1] = key;
    return copy(item, key);
  };
  const copy = (original, key) => {
    const toJSON = typeof original === 'number' ? undefined : original?.toJSON;
    const value = typeof toJSON === 'function' ? toJSON.call(original, `${key}`) : original;
    if (typeof value === 'object' && value !== null) return copyObject(value, original);
    if (typeof value === 'number' && !Number.isFinite(value)) onLoss(describe(value), true);
    if (typeof value === 'number' || typeof value === 'bigint') return convert(value, describe);
    if (value === null && original !== null && tagOf(original) === 'Date') onLoss(describe('an invalid Date'), false);
    if (typeof value !== 'function' && typeof value !== 'symbol') return value;
    if (!ancestors.length) onLoss(describe(`a ${typeof value}`), true);
    return undefined;
  };
  const copyObject = (value, original) => {
    if (ancestors.includes(value)) throw new TypeError(describe('a circular reference'));
    let result;
    if (Array.isArray(value)) {
      ancestors.push(value);
      result = [];
      for (let index = 0, { length } = value; index < length; index++) result.push(copyChild(value[index], index));
    } else {
      if (value !== original || Object.getPrototypeOf(value) !== Object.prototype) {
        if (JSON.isRawJSON?.(value)) return value;
        if (isBoxedPrimitive(value)) return copy(value.valueOf());
        if (losesContent(original, value)) onLoss(describe(nameOf(original)), !Object.keys(value).length && LEGACY_REJECTED_TAGS.test(tagOf(value)));
      }
      ancestors.push(value);
      result = { ...value };
      for (const key of Object.keys(result)) result[key] = copyChild(result[key], key);
    }
    ancestors.pop();
    return result;
  };
  return copy(root, '');
}

function formatPath(keys) {
  const formatStep = (key) => (typeof key === 'string' && /^[\w$]+$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`);
  return keys.map(formatStep).join('').replace(/^\./, '');
}

/** Return whether JSON would lose an object's content: bytes, streams, and objects with only methods and getters. */
function losesContent(original, value) {
  if (ArrayBuffer.isView(original) || value instanceof Stream) return true;
  return !Object.keys(value).length && (tagOf(value) !== 'Object' || hasGetters(Object.getPrototypeOf(value)));
}

/** An instance of a class without getters may really be empty. */
function hasGetters(prototype) {
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false; // no class
  return Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get);
}

/** Return an object's toStringTag, which is `Object` for most user-defined classes. */
function tagOf(value) {
  return Object.prototype.toString.call(value).slice(8, -1);
}

function nameOf(value) {
  const className = value.constructor?.name;
  const name = className && className !== 'Object' ? className : tagOf(value);
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`;
}

module.exports = { copyForJson };

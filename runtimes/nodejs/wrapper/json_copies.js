'use strict';
// Replaces the global JSON, so that a function can write an event's BigInts and read them back. Other text parses as
// usual, because libraries expect numbers in their responses.

const { createHash } = require('node:crypto');
const { nativeParse, parse, stringify } = require('./exact_json');
const { findContainers, findLargeNumbers } = require('./large_numbers');

const MAX_TEXTS = 100_000; // limits the memory of a long invocation, which then parses all text exactly

/** The texts with large BigInts that an invocation has written. Digests stand for them, because blocks are large. */
class WrittenTexts {
  #lengths = new Set();
  #doublesByDigest = new Map();

  get isFull() {
    return this.#doublesByDigest.size >= MAX_TEXTS;
  }

  add(text, doubles) {
    if (this.isFull) return;
    this.#lengths.add(text.length);
    this.#doublesByDigest.set(digestOf(text), doubles);
  }

  /** Return the doubles of each written text that this text is or contains. */
  find(text) {
    const lookUp = (part) => this.#lengths.has(part.length) && this.#doublesByDigest.get(digestOf(part));
    const whole = lookUp(text.trim());
    if (whole) return [whole];
    return findLargeNumbers(text).length ? findContainers(text).map(lookUp).filter(Boolean) : [];
  }
}

/** `findInvocation` returns the current invocation, if there is one. */
function replaceGlobalJson(findInvocation) {
  const background = {}; // owns the texts that are written outside of invocations, such as at startup
  const written = new WeakMap();
  const remember = (text, integers, marked) => {
    if (integers.every((digits) => Number.isSafeInteger(Number(digits)))) return;
    const doubles = new Set(findLargeNumbers(marked).map(({ start, end }) => marked.slice(start, end)));
    for (const digits of integers) doubles.delete(digits);
    const owner = findInvocation() ?? background;
    if (!written.has(owner)) written.set(owner, new WrittenTexts());
    written.get(owner).add(text, [...doubles]);
  };
  JSON.stringify = (value, replacer, space) => stringify(value, replacer, space, remember);
  JSON.parse = (source, reviver) => {
    const [own, shared] = [written.get(findInvocation() ?? background), written.get(background)];
    if (!own && !shared) return nativeParse(source, reviver);
    const text = `${source}`;
    const found = [...new Set([own, shared])].flatMap((texts) => texts?.find(text) ?? []);
    return found.length || own?.isFull ? parse(text, reviver, new Set(found.flat())) : nativeParse(text, reviver);
  };
}

function digestOf(text) {
  return createHash('sha256').update(text).digest('base64');
}

module.exports = { replaceGlobalJson };

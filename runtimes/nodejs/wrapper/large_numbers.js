'use strict';
// Finds the numbers in JSON text whose magnitude is above Number.MAX_SAFE_INTEGER, and its arrays and objects. No I/O.

const [QUOTE, BACKSLASH, PLUS, MINUS, POINT, ZERO, NINE, LOWER_E, UPPER_E] = Buffer.from('"\\+-.09eE');
const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
const SAFE_DIGITS = 15;

/**
 * Return the { start, end } of each such number. The text need not be valid: replacing these spans with other numbers
 * never makes it so. Most of a block is in strings, which indexOf skips faster than a regular expression can.
 */
function findLargeNumbers(text) {
  const spans = [];
  let position = 0;
  while (position < text.length) {
    const start = position;
    const code = text.charCodeAt(position++);
    if (code === QUOTE) {
      position = skipString(text, position);
    } else if (code === MINUS || (code >= ZERO && code <= NINE)) {
      let hasExponent = false;
      for (; position < text.length; position++) {
        const next = text.charCodeAt(position);
        if (next === LOWER_E || next === UPPER_E) hasExponent = true;
        else if ((next < ZERO || next > NINE) && next !== POINT && next !== MINUS && next !== PLUS) break;
      }
      const mayBeLarge = hasExponent || position - start > SAFE_DIGITS;
      if (mayBeLarge && isLarge(text.slice(start, position))) spans.push({ start, end: position });
    }
  }
  return spans;
}

/** Return the text of each array and object. */
function findContainers(text) {
  const [starts, containers] = [[], []];
  for (let position = 0; position < text.length;) {
    const character = text[position++];
    if (character === '"') position = skipString(text, position);
    else if (character === '[' || character === '{') starts.push(position - 1);
    else if (character === ']' || character === '}') containers.push(text.slice(starts.pop(), position));
  }
  return containers;
}

/** Return the position after the quote that closes a string. */
function skipString(text, position) {
  for (let quote = text.indexOf('"', position); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(quote - backslashes - 1) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return quote + 1;
  }
  return text.length;
}

function isLarge(token) {
  return Math.abs(Number(token)) > Number.MAX_SAFE_INTEGER && NUMBER.test(token);
}

module.exports = { findContainers, findLargeNumbers };

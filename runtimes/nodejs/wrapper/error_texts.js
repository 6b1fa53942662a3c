'use strict';
// Errors as texts, with all that led to them. Pure.

const { isNativeError } = require('node:util/types');

// Each cause is looked for in the text so far, and an AggregateError may have one for each row of an event.
const NAMED_CAUSES = 20;
const MAX_STACK_CHARACTERS = 16_000;

/** Say whether a value is an error, also one of another realm, as of a VM. */
function isError(value) {
  return value instanceof Error || isNativeError(value);
}

function isObject(value) {
  return value !== null && (typeof value === 'object' || typeof value === 'function');
}

/** Return an error and all that led to it: fetch wraps the reason in a TypeError, several attempts are an AggregateError. */
function causesOf(error) {
  const found = new Set();
  const visit = (each) => {
    if (!isObject(each) || found.has(each)) return;
    found.add(each);
    for (const cause of [each.cause, ...(Array.isArray(each.errors) ? each.errors : [])]) visit(cause);
  };
  visit(error);
  return [...found];
}

function nameOf(error) {
  const own = error.name;
  return typeof own === 'string' && own !== 'Error' ? own : (error.constructor?.name ?? 'Error');
}

/** Return an error's text, and those of its causes that it does not have already. */
function textOf(error) {
  try {
    if (!isObject(error) || !('message' in error)) return `thrown: ${String(error)}`;
    let text = `${nameOf(error)}: ${error.message}`;
    for (const each of causesOf(error).slice(1, 1 + NAMED_CAUSES)) {
      if (each.message && !text.includes(each.message)) text += `; cause: ${nameOf(each)}: ${each.message}`;
    }
    return text;
  } catch {
    return 'an error that cannot be converted to a string';
  }
}

/** Return an error's stack, and those of its causes. The middle of a long one is left out. */
function stackOf(error) {
  try {
    const stacks = causesOf(error).map(({ stack }) => stack);
    const text = stacks.filter((stack) => typeof stack === 'string').join('\n[cause]: ');
    const half = MAX_STACK_CHARACTERS / 2;
    return text.length <= MAX_STACK_CHARACTERS ? text : `${text.slice(0, half)}\n[…]\n${text.slice(-half)}`;
  } catch {
    return '';
  }
}

module.exports = { causesOf, isError, isObject, nameOf, stackOf, textOf };

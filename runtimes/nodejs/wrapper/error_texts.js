'use strict';
// Formats errors and their causes, without the values of secrets. No I/O.

const { isNativeError } = require('node:util/types');
const { redactSecrets } = require('./secret_values');

// The message is searched for each cause, and an AggregateError may have one cause per row of an event.
const MAX_CAUSES = 20;
const MAX_STACK_CHARACTERS = 16_000;

/** Return whether a value is an error, including one from another realm such as a VM. */
function isError(value) {
  return value instanceof Error || isNativeError(value);
}

function isObject(value) {
  return value !== null && (typeof value === 'object' || typeof value === 'function');
}

/**
 * Return an error and all its causes. fetch wraps the cause in a TypeError, and retries in an AggregateError. ethers
 * has it in `error` or `serverError`.
 */
function causesOf(error) {
  const causes = new Set();
  const visit = (value) => {
    if (!isObject(value) || causes.has(value)) return;
    causes.add(value);
    for (const cause of [value.cause, value.error, value.serverError, ...(Array.isArray(value.errors) ? value.errors : [])]) visit(cause);
  };
  visit(error);
  return [...causes];
}

function nameOf(error) {
  const name = error.name;
  return typeof name === 'string' && name !== 'Error' ? name : (error.constructor?.name ?? 'Error');
}

/** Return an error's message, followed by the messages of causes that it does not already contain. */
function formatError(error) {
  try {
    if (!isObject(error) || !('message' in error)) return `thrown: ${redactSecrets(error)}`;
    let text = `${nameOf(error)}: ${error.message}`;
    for (const cause of causesOf(error).slice(1, 1 + MAX_CAUSES)) {
      if (cause.message && !text.includes(cause.message)) text += `; cause: ${nameOf(cause)}: ${cause.message}`;
    }
    return redactSecrets(text);
  } catch {
    return 'an error that cannot be converted to a string';
  }
}

/** Return an error's stack, and those of its causes. The middle of a long one is left out. */
function stackOf(error) {
  try {
    const stacks = causesOf(error).map(({ stack }) => stack);
    const text = redactSecrets(stacks.filter((stack) => typeof stack === 'string').join('\n[cause]: '));
    const half = MAX_STACK_CHARACTERS / 2;
    return text.length <= MAX_STACK_CHARACTERS ? text : `${text.slice(0, half)}\n[…]\n${text.slice(-half)}`;
  } catch {
    return '';
  }
}

module.exports = { causesOf, isError, isObject, nameOf, stackOf, formatError };

'use strict';
// Keeps the values of a durable run whole. The SDK converts its input, its steps' results and its own result with the
// global JSON, which would round integers, and turn a Map into {} and NaN into null.
//
// The SDK may be bundled, so its calls cannot always be told from the function's. A conversion that loses content is
// therefore only remembered, and fails the run if its text appears in a checkpoint or in the output.
//
// An integer is parsed as a BigInt if it is large. In a checkpoint, TYPE_MARK follows one that has the other type. The
// mark is whitespace, so every other reader gets the same JSON.

const { AsyncLocalStorage } = require('node:async_hooks');
const { randomUUID } = require('node:crypto');
const { CHECKPOINT_PATH } = require('./durable_errors');
const { parse, stringify } = require('./exact_json');
const { copyForJson } = require('./json_values');
const { onEachRequest } = require('./outgoing_requests');

const TYPE_MARK = '\t \t'; // part of the stored format; a JSON string cannot contain it
const MARKED_INTEGER = new RegExp(`(?<![\\w.+-])(-?\\d+)${TYPE_MARK}`, 'g');
const STAND_IN = randomUUID(); // starts the string that stands for such an integer during a conversion
const STAND_INS = new RegExp(`"${STAND_IN}(-?\\d+)"`, 'g');
const SERDES_FRAME = /^.*\n\s+at (?:\S+\.)?serialize /;
const READ_BACK_TYPES = ['STEP', 'CONTEXT']; // the operations whose payload returns to the handler
const FIRST_EXPONENTIAL = 1e21; // JSON has such a number with an exponent, so it stays a number

const invocations = new AsyncLocalStorage();

/** Replace JSON's functions, and check all later checkpoints. */
function watchConversions() {
  JSON.parse = parseWithTypes;
  JSON.stringify = stringifyWithTypes;
  onEachRequest((request) => {
    const invocation = invocations.getStore();
    if (!invocation?.lossy.size || !CHECKPOINT_PATH.test(request.path)) return;
    const end = request.end.bind(request);
    request.end = (body, ...rest) => (checkUpdates(parse(Buffer.from(body)).Updates, invocation) ? end(body, ...rest) : request.destroy());
  });
}

function stringifyWithTypes(value, replacer, space) {
  const lossy = invocations.getStore()?.lossy;
  if (!lossy || replacer) return stringify(value, replacer, space);
  const losses = {};
  let isSerdes;
  const noteLoss = (loss, isLegacyLoss) => {
    losses.output ??= loss;
    if (isLegacyLoss) losses.step ??= loss;
  };
  const keepType = (number, describe) => {
    const isLarge = Math.abs(Number(number)) > Number.MAX_SAFE_INTEGER;
    if (typeof number === 'bigint' ? isLarge : !isLarge || Math.abs(number) >= FIRST_EXPONENTIAL) return number;
    if ((isSerdes ??= isCalledBySerdes())) return `${STAND_IN}${number}`;
    losses.type ??= describe(`a ${typeof number} that would change its type; convert it with String()`);
    return number;
  };
  let json = stringify(copyForJson(value, noteLoss, keepType), null, space);
  if (isSerdes) json = json.replace(STAND_INS, `$1${TYPE_MARK}`);
  if (json && Object.keys(losses).length) lossy.set(json, losses);
  else lossy.delete(json);
  return json;
}

/** The SDK converts the values that it reads back in a method `serialize`. The function's own text gets no marks. */
function isCalledBySerdes() {
  const trace = {};
  Error.captureStackTrace(trace, stringifyWithTypes);
  return SERDES_FRAME.test(trace.stack);
}

function parseWithTypes(source, reviver) {
  const text = `${source}`;
  if (!text.includes(TYPE_MARK)) return parse(text, reviver);
  return parse(text.replace(MARKED_INTEGER, `"${STAND_IN}$1"`), function restoreType(key, item, context) {
    if (typeof item === 'string' && item.startsWith(STAND_IN)) {
      const number = Number(item.slice(STAND_IN.length));
      item = Number.isSafeInteger(number) ? BigInt(number) : number;
    }
    return typeof reviver === 'function' ? reviver.call(this, key, item, context) : item;
  });
}

/** Return whether updates may be stored. A step often returns an object that nobody reads, such as a fetch's Response. */
function checkUpdates(updates, { lossy, fail }) {
  for (const { Name, Id, Type, Payload } of updates ?? []) {
    const { output, step, type } = lossy.get(Payload) ?? {};
    const fault = (Type === 'STEP' ? step : output) ?? (READ_BACK_TYPES.includes(Type) && type);
    if (fault) {
      fail(failedOutput(`the value of ${Name ?? Id}`, fault));
      return false;
    }
  }
  return true;
}

/** Call a durable handler, and resolve to its output, or to a failure if a value has lost content. */
function callWithChecks(call) {
  return new Promise((resolve, reject) => {
    const lossy = new Map();
    invocations.run({ lossy, fail: resolve }, async () => call()).then((output) => {
      const fault = lossy.get(output?.Result)?.output;
      resolve(fault ? failedOutput("the handler's result", fault) : output);
    }).catch(reject);
  });
}

function failedOutput(subject, fault) {
  return { Status: 'FAILED', Error: { ErrorType: 'TypeError', ErrorMessage: `${subject} is not JSON-serializable: ${fault}` } };
}

module.exports = { callWithChecks, watchConversions };

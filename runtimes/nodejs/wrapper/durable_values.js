'use strict';
// Keeps the values of a durable run whole. The SDK converts its input, its steps' results and its own result with the
// global JSON, which would round integers, and turn a Map into {} and NaN into null.
//
// The SDK may be bundled, so its calls cannot be told from the function's. A conversion that loses content is therefore
// only remembered, and fails the run if its text appears in a checkpoint or in the output.

const { AsyncLocalStorage } = require('node:async_hooks');
const { CHECKPOINT_PATH } = require('./durable_errors');
const { parse, stringify } = require('./exact_json');
const { onEachRequest } = require('./outgoing_requests');
const { findLoss } = require('./results');

const invocations = new AsyncLocalStorage();

/** Replace JSON's functions, and check all later checkpoints. */
function watchConversions() {
  JSON.parse = parse;
  JSON.stringify = (value, replacer, space) => {
    const json = stringify(value, replacer, space);
    const lossy = invocations.getStore()?.lossy;
    if (lossy && json && !replacer && findLoss(value, json)) lossy.set(json, value);
    else lossy?.delete(json);
    return json;
  };
  onEachRequest((request) => {
    const invocation = invocations.getStore();
    if (!invocation?.lossy.size || !CHECKPOINT_PATH.test(request.path)) return;
    const end = request.end.bind(request);
    request.end = (body, ...rest) => (checkUpdates(parse(Buffer.from(body)).Updates, invocation) ? end(body, ...rest) : request.destroy());
  });
}

/** Return whether updates may be stored. A step often returns an object that nobody reads, such as a fetch's Response. */
function checkUpdates(updates, { lossy, fail }) {
  for (const { Name, Id, Type, Payload } of updates ?? []) {
    const fault = lossy.has(Payload) && findLoss(lossy.get(Payload), Payload, Type === 'STEP');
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
      const fault = lossy.has(output?.Result) && findLoss(lossy.get(output.Result), output.Result);
      resolve(fault ? failedOutput("the handler's result", fault) : output);
    }).catch(reject);
  });
}

function failedOutput(subject, fault) {
  return { Status: 'FAILED', Error: { ErrorType: 'TypeError', ErrorMessage: `${subject} is not JSON-serializable: ${fault}` } };
}

module.exports = { callWithChecks, watchConversions };

'use strict';
// Returns the age of a block as readable text. Shows the context argument, a locked dependency and a retryable error.

const ms = require('ms');

class NotYet extends Error {
  retryable = true; // the platform redelivers the event
}

exports.handler = async (event, context) => {
  const { blockId, minedAt, now } = event.parameters;
  const age = Date.parse(now) - Date.parse(minedAt);
  if (Number.isNaN(age)) throw new RangeError('minedAt and now must be timestamps such as 2026-01-31T12:00:00Z');
  if (age < 0) throw new NotYet(`block ${blockId} is not mined yet`);
  context.logger.info('block seen', { block: blockId });
  return { block: Number(blockId), age: `${ms(age, { long: true })} old`, function: context.functionName };
};

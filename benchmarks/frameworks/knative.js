'use strict';
// An event or HTTP function for Knative's func.

const { answer } = require('./answers');

exports.handle = process.env.FUNCTION_TARGET === 'greet' ? () => 'Hello' : (_context, event) => answer(event);

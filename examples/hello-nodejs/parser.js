'use strict';
// A minimal JavaScript function. It returns a greeting and the event data.

exports.handler = async (event) => {
  const { name = 'world' } = event;
  return { greeting: `Hello, ${name}!`, received: event };
};

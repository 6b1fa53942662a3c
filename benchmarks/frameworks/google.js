'use strict';
// An HTTP function for functions-framework, whose event functions cannot return a response.

const functions = require('@google-cloud/functions-framework');
const { HTTP } = require('cloudevents');
const { answer } = require('./answers');

functions.http('handle', async ({ headers, body }, response) => {
  const message = HTTP.binary(await answer(HTTP.toEvent({ headers, body })));
  response.set(message.headers).send(message.body);
});

functions.http('greet', (_request, response) => response.setHeader('content-type', 'text/plain').end('Hello'));

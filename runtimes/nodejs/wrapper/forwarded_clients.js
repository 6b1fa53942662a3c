'use strict';
// Preloaded into a project's own server, whose sockets then report the client instead of the wrapper.

const { subscribe } = require('node:diagnostics_channel');
const { reportClient } = require('./clients');

subscribe('http.server.request.start', ({ request }) => {
  if ('x-forwarded-for' in request.headers) reportClient(request);
});

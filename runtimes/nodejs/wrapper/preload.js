'use strict';
// Preloaded into a project's own server. Its sockets then report the client instead of the wrapper, and `knLambda.emit`
// links events to the current request. Its imports are measured.

const { AsyncLocalStorage } = require('node:async_hooks');
const { subscribe } = require('node:diagnostics_channel');
const http = require('node:http');
const { reportClient } = require('./clients');
require('./exits');
const { FILE_VARIABLE, reportToFile } = require('./import_times');
const { ATTRIBUTES_HEADER, defineGlobal } = require('./publishing');

const currentHeader = new AsyncLocalStorage();

if (process.env[FILE_VARIABLE]) reportToFile(process.env[FILE_VARIABLE]);

defineGlobal(() => {
  const header = currentHeader.getStore();
  return header && { inherited: JSON.parse(Buffer.from(header, 'base64')) };
});

subscribe('http.server.request.start', ({ request }) => adoptRequest(request));

// No diagnostics channel reports upgrades, and a listener would change how a server without one treats them.
http.Server.prototype.emit = function emit(name, ...args) {
  if (name === 'upgrade') adoptRequest(args[0]);
  return Object.getPrototypeOf(http.Server.prototype).emit.call(this, name, ...args);
};

function adoptRequest(request) {
  if ('x-forwarded-for' in request.headers) reportClient(request);
  const header = request.headers[ATTRIBUTES_HEADER];
  if (!header) return;
  currentHeader.enterWith(header);
  // The listeners for the body or a WebSocket's messages are called from the connection, outside of this context.
  const source = request.upgrade ? request.socket : request;
  const { emit } = source;
  source.emit = (...args) => currentHeader.run(header, () => emit.apply(source, args));
}

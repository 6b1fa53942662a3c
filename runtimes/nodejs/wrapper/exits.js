'use strict';
// Keeps `process.exit` from hanging (nodejs/node issue 54918).
//
// It waits for V8's compiler threads. If the heap has reached its limit, they wait for the main thread to collect
// garbage, which it no longer does. A collection just before the exit raises that limit.

process.on('exit', () => {
  require('node:v8').setFlagsFromString('--expose-gc');
  require('node:vm').runInNewContext('gc()');
});

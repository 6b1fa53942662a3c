'use strict';
// The handler of simulations. tests/runtimes/simulation.py describes its event.

const net = require('node:net');
const { setTimeout: sleep } = require('node:timers/promises');

exports.handler = async (event, context) => {
  if (event.connects_to) {
    const client = net.connect(event.connects_to, '127.0.0.1');
    process.on('exit', () => client.destroy());
  }
  if (event.seconds) await sleep(event.seconds * 1000, undefined, event.is_cancellable ? { signal: context.signal } : {});
  if (event.emits) await context.emit('order.paid');
  if (event.fails) throw Object.assign(new Error('timed out'), { code: 'ETIMEDOUT' });
};

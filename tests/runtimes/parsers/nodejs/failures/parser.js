'use strict';
// Fails as the event asks for: the Node.js third of the conformance suite's parser.

const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const zlib = require('node:zlib');

const get = async (url) => (await fetch(url)).text();

const failures = {
  refused: ({ refused }) => get(refused),
  wrapped: ({ refused }) =>
    get(refused).catch((error) => {
      throw new Error('no prices', { cause: error });
    }),
  several: ({ refused }) => Promise.any([get(refused), get(refused)]),
  unrelated: ({ refused }) =>
    get(refused).catch((error) => {
      throw new Error(`no prices: ${error.message}`);
    }),
  hung_up: ({ server }) => get(`${server}/hang-up`),
  async not_found({ server }) {
    const response = await fetch(`${server}/404`);
    if (!response.ok) throw Object.assign(new Error(`status ${response.status}`), { response });
  },
  no_json: async ({ server }) => JSON.parse(await get(`${server}/text`)),
  cut_json: () => JSON.parse('{"price": '),
  cut_gzip: () => zlib.gunzipSync(zlib.gzipSync('prices'.repeat(100)).subarray(0, -12)),
  no_gzip: () => zlib.gunzipSync(Buffer.from('prices, not packed')),
  no_url: () => get('prices'),
  folder: () => fs.readFileSync('/tmp', 'utf8'),
  long_name: () => fs.readFileSync(`/tmp/${'x'.repeat(300)}`, 'utf8'),
  silent: ({ silent }) => once(net.connect(silent, '127.0.0.1'), 'connect'),
};

exports.handler = (event) => failures[event.do](event);

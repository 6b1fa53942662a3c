'use strict';
// Parses the bytes of a file once for each line of its input, and then prints a line.

const body = require('node:fs').readFileSync(process.argv[2]);

require('node:readline').createInterface({ input: process.stdin }).on('line', () => {
  process.stdout.write(`${Object.keys(JSON.parse(body.toString())).length}\n`);
});

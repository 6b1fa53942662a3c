'use strict';
// Compares the wrapper's parser with a simple reference on seeded random documents. test_handlers.py runs this file.

const assert = require('node:assert');
const { test } = require('node:test');
const { parse } = require('../../../runtimes/nodejs/wrapper/exact_json');

const DOCUMENTS = 5000;
const NUMBERS = [
  '0', '-0', '7', '-1.5', '1e3', '999999999999999', '9007199254740991', '-9007199254740991', '9007199254740991.4',
  '9007199254740992', '9007199254740993', '9007199254740994', '9007199254740996', '-9007199254740992', // as placeholders
  '9007199254740991.5', '9007199254740992.0', '9.007199254740994e15', '9007199254740994E0', '90071992547409940e-1',
  '12345678901234567890', '12345678901234567891', '-12345678901234567890', '9'.repeat(400), '1e21', '-1E+400',
  '0.12345678901234567890', '1e-12345678901234567890', '12345678901234567890.5', '12345678901234567890e-19',
];
// None is a lone backslash: after that key, JSON.parse of Node.js 24 returns it for other keys of one escaped character.
const STRINGS = [
  '""', '"a"', '"b"', '"7"', '"__proto__"', '"constructor"', '"é😀"', '"9007199254740992"', '":12345678901234567890,"',
  '"[12345678901234567890]"', '"c\\\\"', '"\\",12345678901234567890]"', '"\\\\\\":9007199254740994}"', '"\\u0022"', '"\\ud800"',
];
const SCALARS = [...NUMBERS, ...NUMBERS, ...STRINGS, 'null', 'true', 'false'];
const DAMAGE = ['', '"', '\\', ',', ':', '0', '-', '+', '.', 'e', ' ', '{', '}', '[', ']', '\n', '12345678901234567890'];
const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\]]|[^\s,:{}[\]]+/g;

/** Build a valid document's value from its tokens. */
function parseSlowly(text) {
  JSON.parse(text);
  const tokens = text.match(TOKEN);
  const read = () => {
    const token = tokens.shift();
    if (token !== '[' && token !== '{') {
      return /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? BigInt(token) : JSON.parse(token);
    }
    const items = [];
    while (tokens[0] !== ']' && tokens[0] !== '}') items.push(token === '[' ? read() : [read(), read()]);
    tokens.shift();
    return token === '[' ? items : Object.fromEntries(items);
  };
  return read();
}

/** Return a function that picks an item of a list, by the generator of Park and Miller. */
function createPicker(seed) {
  return (list) => {
    seed = (seed * 48271) % (2 ** 31 - 1);
    return list[seed % list.length];
  };
}

function generate(pick, depth = 0) {
  const pad = (text) => pick(['', '', ' ', '\r\n\t']) + text + pick(['', '', ' ']);
  const items = () => Array.from({ length: pick([0, 1, 2, 3, 5]) }, () => generate(pick, depth + 1));
  const kind = depth > 2 ? 'scalar' : pick(['scalar', 'array', 'object']);
  if (kind === 'scalar') return pad(pick(SCALARS));
  return pad(kind === 'array' ? `[${items()}]` : `{${items().map((item) => `${pad(pick(STRINGS))}:${item}`)}}`);
}

function damage(pick, text) {
  const position = pick([...Array(text.length + 1).keys()]);
  return text.slice(0, position) + pick(DAMAGE) + text.slice(position + pick([0, 1, 3]));
}

function attempt(read, text) {
  try {
    return { value: read(text) };
  } catch ({ name, message }) {
    return { name, message };
  }
}

test('valid documents have the values of the reference', () => {
  const pick = createPicker(1);
  for (let count = 0; count < DOCUMENTS; count++) {
    const text = generate(pick);
    assert.deepStrictEqual(parse(text), parseSlowly(text), text);
  }
});

test('damaged documents have its values or its errors', () => {
  const pick = createPicker(2);
  let errors = 0;
  for (let count = 0; count < DOCUMENTS; count++) {
    const text = damage(pick, generate(pick));
    const expected = attempt(parseSlowly, text);
    assert.deepStrictEqual(attempt(parse, text), expected, text);
    errors += 'message' in expected;
  }
  assert.ok(errors > DOCUMENTS / 4 && errors < DOCUMENTS * 0.9, `${errors} documents were invalid`);
});

test('a large number does not make invalid text valid', () => {
  for (const text of ['{N:1}', '[0N]', '[-0N]', '[--N]', '[+N]', '[.N]', '[N.]', '[Ne]', '[N-1]', '[N N]', '[trueN]', '["N]']) {
    assert.throws(() => parse(text.replaceAll('N', '12345678901234567890')), SyntaxError, text);
  }
});

test('a reviver sees BigInts', () => {
  const describe = (key, item) => (key ? typeof item : item);
  assert.deepStrictEqual(parse('[12345678901234567890,1e21,1]', describe), ['bigint', 'number', 'number']);
  assert.deepStrictEqual(parse('[1]', describe), ['number']);
});

test('bytes are read as text, as by JSON.parse', () => {
  assert.deepStrictEqual(parse(Buffer.from('[12345678901234567890]')), [12345678901234567890n]);
});

test('depth and escapes have no limit', () => {
  assert.strictEqual(parse(`${'['.repeat(2000)}12345678901234567890${']'.repeat(2000)}`).flat(2000)[0], 12345678901234567890n);
  assert.strictEqual(parse(`["${'\\"\\\\'.repeat(1e6)}",12345678901234567890]`)[1], 12345678901234567890n);
});

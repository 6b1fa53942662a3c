// Reads and writes JSON without rounding. JSON.parse would turn 1234567890123456789 wei into 1234567890123456800.
import { isInteger, parse, stringify } from 'lossless-json';

/** Parse JSON. An integer that a number cannot hold becomes a BigInt. */
export function parseJson<Value>(text: string) {
  return parse(text, null, (digits) => (isInteger(digits) && !Number.isSafeInteger(Number(digits)) ? BigInt(digits) : Number(digits))) as Value;
}

/** Return JSON in which a BigInt is an integer. */
export function stringifyJson(value: unknown) {
  return stringify(value) ?? 'null';
}

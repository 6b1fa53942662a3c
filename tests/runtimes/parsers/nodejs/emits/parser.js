'use strict';
// Emits the event that its data describes. With `returns`, it returns that value instead.

const SPECIAL_DATA = { bytes: Buffer.from([0, 255]), large: 'x'.repeat(11 * 2 ** 20), infinite: { total: Infinity } };

exports.handler = async ({ type, data, special, attributes, returns }, { emit }) => {
  if (returns) return returns;
  await emit(type, special ? SPECIAL_DATA[special] : data, attributes);
  return 'emitted';
};

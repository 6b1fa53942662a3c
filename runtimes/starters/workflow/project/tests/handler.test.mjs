import assert from "node:assert/strict";
import test from "node:test";
import { pay } from "../handler.js";

test("pays nothing without approval", async () => {
  const context = { step: (name, action) => action(), waitForCallback: async () => "false" };
  assert.deepEqual(await pay({ amount: 20 }, context), { paid: 20 });
  assert.deepEqual(await pay({ amount: 500 }, context), { paid: 0 });
});

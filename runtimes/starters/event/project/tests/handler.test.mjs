import assert from "node:assert/strict";
import test from "node:test";
import { handler } from "../handler.js";
import { createContext } from "./context.mjs";

test("confirms an order", async () => {
  const context = createContext({ type: "order.created" });
  const result = await handler({ order: 17, name: "Ada" }, context);
  assert.deepEqual(result, { text: "Thank you, Ada! We have your order 17." });
  assert.deepEqual(context.emitted, []); // the events of context.emit
});

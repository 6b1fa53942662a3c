import assert from "node:assert/strict";
import test from "node:test";
import { handler } from "../handler.js";

test("greets by name", async () => {
  assert.deepEqual(await handler({ name: "Ada" }), { greeting: "Hello, Ada!" });
});

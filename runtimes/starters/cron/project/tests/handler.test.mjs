import assert from "node:assert/strict";
import test from "node:test";
import { handler } from "../handler.js";

test("returns the current time", async () => {
  const startedAt = new Date();
  assert.ok((await handler()).ran >= startedAt);
});

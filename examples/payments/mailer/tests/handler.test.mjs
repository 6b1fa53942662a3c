import assert from "node:assert/strict";
import test from "node:test";
import { handler } from "../handler.ts";

function sendMail(type) {
  const lines = [];
  const context = { event: { type }, logger: { info: (line) => lines.push(line) } };
  handler({ id: "order-1", email: "ada@example.com", amount: "12.50 EUR" }, context);
  return lines;
}

test("confirms a payment", () => {
  assert.deepEqual(sendMail("payment.received"), ["mail to ada@example.com: We received 12.50 EUR for order-1."]);
});

test("redirects a reminder", (t) => {
  process.env.REDIRECT_MAIL_TO = "qa@example.com";
  t.after(() => delete process.env.REDIRECT_MAIL_TO);
  assert.deepEqual(sendMail("invoice.overdue"), ["mail to qa@example.com: Please pay 12.50 EUR for order-1."]);
});

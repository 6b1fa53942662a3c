const { withDurableExecution } = require("@aws/durable-execution-sdk-js");

// Pays amounts up to 100 immediately. A larger amount waits for approval,
// in the console or with `kn-lambda runs callback`.
async function pay({ amount }, context) {
  if (amount > 100) {
    const approval = await context.waitForCallback("approval", async () => console.log(`Pay ${amount}?`));
    if (!JSON.parse(approval)) return { paid: 0 };
  }
  // Put side effects in a step. Its result is stored, so a completed step does not run again.
  return { paid: await context.step("pay", async () => amount) };
}

exports.pay = pay; // for unit tests
exports.handler = withDurableExecution(pay);

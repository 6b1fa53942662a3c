import { withDurableExecution } from "@aws/durable-execution-sdk-js";

// Pays up to 100 at once. More waits for somebody's yes, in the console or by `runs callback`.
export const handler = withDurableExecution(async ({ amount }: { amount: number }, context) => {
  if (amount > 100) {
    const answer = await context.waitForCallback("approval", async () => console.log(`Pay ${amount}?`));
    if (!JSON.parse(answer)) return { paid: 0 };
  }
  // What has an effect belongs into a step: its result is kept, and it is not done again.
  return { paid: await context.step("pay", async () => amount) };
});

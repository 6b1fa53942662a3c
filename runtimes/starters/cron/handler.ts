// Runs on the schedule in function.yaml.
export async function handler(): Promise<{ ran: Date }> {
  const now = new Date();
  console.log("current time:", now);
  return { ran: now };
}

// Runs whenever its schedule says so.
export async function handler(): Promise<{ ran: Date }> {
  const now = new Date();
  console.log("it is", now);
  return { ran: now };
}

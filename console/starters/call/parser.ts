// Greets whoever the event names.
export async function handler({ name = "world" }: { name?: string }) {
  console.log("greeting", name);
  return { greeting: `Hello, ${name}!` };
}

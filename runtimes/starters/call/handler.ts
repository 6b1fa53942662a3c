// Returns a greeting for the name in the event.
export async function handler({ name = "world" }: { name?: string }) {
  console.log("greeting", name);
  return { greeting: `Hello, ${name}!` };
}

// Handles GET requests, such as /?name=Ada.
export function GET(request) {
  const name = new URL(request.url).searchParams.get("name") ?? "world";
  return Response.json({ greeting: `Hello, ${name}!` });
}

// Handles POST requests with a JSON body, including events and `kn-lambda invoke`.
export async function POST(request) {
  const { name = "world" } = await request.json();
  return Response.json({ greeting: `Hello, ${name}!` });
}

// Handles GET requests, such as /?name=Ada.
export function GET(request: Request): Response {
  const name = new URL(request.url).searchParams.get("name") ?? "world";
  return Response.json({ greeting: `Hello, ${name}!` });
}

// Handles POST requests with a JSON body, including events and `kn-lambda invoke`.
export async function POST(request: Request): Promise<Response> {
  const { name = "world" } = (await request.json()) as { name?: string };
  return Response.json({ greeting: `Hello, ${name}!` });
}

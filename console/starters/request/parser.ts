// Answers a browser: /?name=Ada.
export function GET(request: Request): Response {
  const name = new URL(request.url).searchParams.get("name") ?? "world";
  return Response.json({ greeting: `Hello, ${name}!` });
}

// Takes JSON. Events and `kn-lambda invoke` arrive here, too.
export async function POST(request: Request): Promise<Response> {
  const { name = "world" } = (await request.json()) as { name?: string };
  return Response.json({ greeting: `Hello, ${name}!` });
}

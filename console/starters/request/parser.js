// Answers a browser: /?name=Ada.
export function GET(request) {
  const name = new URL(request.url).searchParams.get("name") ?? "world";
  return Response.json({ greeting: `Hello, ${name}!` });
}

// Takes JSON. Events and `kn-lambda invoke` arrive here, too.
export async function POST(request) {
  const { name = "world" } = await request.json();
  return Response.json({ greeting: `Hello, ${name}!` });
}

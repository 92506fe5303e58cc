const get = async (url: string) => {
  const response = await fetch(url, { timeout: "2s" });
  if (!response.ok) throw new Error(`${url} responded with ${response.status}`);
  return response.json();
};

// Calls both services concurrently and merges their responses.
export const requestHandler: DGate.RequestHandler = async (ctx) => {
  const user = encodeURIComponent(ctx.pathParam("user"));
  const [profile, orders] = await Promise.all([
    get(`http://localhost:8081/users/${user}`),
    get(`http://localhost:8082/orders?user=${user}`),
  ]);
  return Response.json({ ...profile, orders: orders.length });
};

export const errorHandler: DGate.ErrorHandler = (ctx, error) => {
  console.error(error);
  return Response.json({ error: "a part of the response is missing" }, { status: 502 });
};

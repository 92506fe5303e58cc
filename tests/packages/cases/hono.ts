import { Hono } from "hono";
import { env } from "hono/adapter";
import { sign, verify } from "hono/jwt";

const app = new Hono();
app.get("/hello/:name", async (c) => {
  const token = await sign({ name: c.req.param("name") }, "secret", "HS256");
  return c.json(await verify(token, "secret", "HS256"));
});
app.get("/key", (c) => c.text(env<{ KEY: string }>(c).KEY));

export const test = async () => [
  [await (await app.request("/hello/ada")).json(), await (await app.request("/key", {}, { KEY: "k" })).text()],
  [{ name: "ada" }, "k"],
];

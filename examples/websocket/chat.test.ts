import { sign } from "dgate/jwt";
import { clock, expect, gateway, test } from "dgate/test";

const secret = "a signing key that only these tests use";
const gw = gateway("resources.yaml", { env: { SIGNING_KEY: secret } });

async function logIn() {
  const { client, upstream } = await gw.connect("/chat");
  const token = sign({ sub: "ada" }, { secret, expiresIn: "1h" });
  client.send(JSON.stringify({ token }));
  expect(await client.receive()).toBe('{"ready":true}');
  return { client, upstream };
}

test("a client without a token receives nothing", async () => {
  const { client, upstream } = await gw.connect("/chat");
  upstream.send('{"text":"for members"}');
  client.send('{"text":"hello"}');
  await expect(client.receive()).rejects.toThrow("4403");
});

test("a connection lasts as long as its token", async () => {
  const { client, upstream } = await logIn();
  clock.advance("30m");
  client.send('{"text":"hello"}');
  expect(await upstream.receive()).toBe('{"text":"hello"}');

  clock.advance("30m");
  expect((await client.closed).code).toBe(1008);
});

test("a message needs a text", async () => {
  const { client } = await logIn();
  client.send("{}");
  expect(await client.closed).toEqual({ code: 1008, reason: "text is required" });
});

test("a flood gets an error", async () => {
  const { client } = await logIn();
  for (let i = 0; i < 50; i++) client.send('{"text":"hello"}');
  expect(await client.receive()).toBe('{"error":"slow down"}');
});

test("email addresses are removed", async () => {
  const { client, upstream } = await logIn();
  upstream.send('{"text":"hello","email":"bob@example.com"}');
  expect(await client.receive()).toBe('{"text":"hello"}');
});

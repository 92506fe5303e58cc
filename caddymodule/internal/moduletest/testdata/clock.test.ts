import { clock, expect, gateway, test } from "dgate/test";
import { sign } from "dgate/jwt";

const secret = "a secret of some length, which nobody knows";
const gw = gateway({
  services: [{ name: "time", urls: ["http://time.test"] }],
  secrets: [{ name: "key", data: secret }],
  modules: [{ name: "now", payload: btoa("export const requestHandler = (ctx) => ctx.response().send(new Date().toISOString());") }],
  routes: [
    { name: "now", paths: ["/now"], methods: ["GET"], modules: ["now"] },
    { name: "limited", paths: ["/limited"], methods: ["GET"], service: "time", use: [{ "rate-limit": { limit: 1, window: "1m" } }] },
    { name: "cached", paths: ["/cached"], methods: ["GET"], service: "time", use: [{ cache: { ttl: "1m" } }] },
    { name: "jwt", paths: ["/jwt"], methods: ["GET"], service: "time", use: [{ jwt: { secret: "key" } }] },
  ],
});
let requests = 0;
gw.upstreams["time.test"] = () => new Response(String(++requests));
const status = async (path: string, init?: RequestInit) => (await gw.fetch(path, init)).status;
const text = async (path: string) => (await gw.fetch(path)).text();

test("modules see the time of the test", async () => {
  clock.set("2030-01-02T03:04:05Z");
  expect(await text("/now")).toMatch(/^2030-01-02T03:04/);
  expect(new Date().getFullYear()).toBe(2030);
});

test("a limit ends with its window", async () => {
  expect(await status("/limited")).toBe(200);
  expect(await status("/limited")).toBe(429);
  clock.advance("2m");
  expect(await status("/limited")).toBe(200);
});

test("each test has limits of its own", async () => expect(await status("/limited")).toBe(200));

test("a token expires", async () => {
  const headers = { Authorization: `Bearer ${sign({ sub: "ada" }, { secret, expiresIn: "1h" })}` };
  expect(await status("/jwt", { headers })).toBe(200);
  clock.advance("2h");
  expect(await status("/jwt", { headers })).toBe(401);
});

test("a cache forgets", async () => {
  const first = await text("/cached");
  expect(await text("/cached")).toBe(first);
  clock.advance(61);
  expect(await text("/cached")).not.toBe(first);
});

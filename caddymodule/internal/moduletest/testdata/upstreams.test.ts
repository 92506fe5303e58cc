import { afterEach, beforeEach, expect, gateway, type Gateway, test } from "dgate/test";

let gw: Gateway;
beforeEach(() => {
  gw = gateway({
    services: [
      { name: "shop", urls: ["https://shop.internal/v1"] },
      { name: "other", urls: ["http://[::1]:8080"], proxy: { load_balancing: { retries: 0 } } },
    ],
    modules: [{ name: "calls", payload: `
      import { service } from "dgate";
      export const requestHandler = async (ctx) => {
        const answer = await service("shop").fetch("/orders", { method: "POST", body: "three" });
        ctx.waitUntil(fetch("https://audit.example/"));
        return new Response(await answer.text());
      };
    ` }],
    routes: [
      { name: "shop", paths: ["/shop"], methods: ["GET", "POST"], service: "shop" },
      { name: "other", paths: ["/other"], methods: ["GET"], service: "other" },
      { name: "calls", paths: ["/calls"], methods: ["GET"], modules: ["calls"] },
      { name: "id", paths: ["/id"], methods: ["GET"], service: "shop", use: [{ jwt: { issuer: "https://id.example/", audience: "any" } }] },
    ],
  });
});

let after = 0;
afterEach(() => void after++);

test("a service is asked as it would be", async () => {
  gw.upstreams.shop = async (request) => new Response(`${request.method} ${request.url} ${await request.text()}`, { headers: { "X-A": "b" } });
  const response = await gw.fetch("/shop?a=1", { method: "POST", body: "tea" });
  expect(await response.text()).toBe("POST https://shop.internal/v1/shop?a=1 tea");
  expect(response.headers.get("X-A")).toBe("b");
});

test("all upstreams are replaced", async () => {
  gw.upstreams.shop = () => new Response("old");
  gw.upstreams = { shop: () => new Response("new") };
  expect(await (await gw.fetch("/shop")).text()).toBe("new");
  gw.upstreams.shop = () => new Response("newer");
  expect(await (await gw.fetch("/shop")).text()).toBe("newer");
  expect(() => (gw.upstreams = undefined as never)).toThrow("expected an object with functions, got undefined");
});

test("a service with a proxy of its own, at an address", async () => {
  gw.upstreams["[::1]:8080"] = () => new Response("here");
  expect(await (await gw.fetch("/other")).text()).toBe("here");
});

test("modules are plain text or base64", async () => {
  const code = `export const requestHandler = () => new Response("hi")`;
  for (const payload of [code, btoa(code)]) {
    const gw = gateway({ modules: [{ name: "hi", payload }], routes: [{ name: "hi", paths: ["/"], methods: ["GET"], modules: ["hi"] }] });
    expect(await (await gw.fetch("/")).text()).toBe("hi");
  }
});

test("modules call services and others", async () => {
  let audits = 0;
  gw.upstreams.shop = async (request) => new Response(`got ${await request.text()}`);
  gw.upstreams["audit.example"] = () => (audits++, new Response());
  expect(await (await gw.fetch("/calls")).text()).toBe("got three");
});

test("an upstream answers piece by piece", async () => {
  gw.upstreams.shop = () => new Response(new ReadableStream({
    async start(controller) {
      for (const piece of ["a", "b", "c"]) {
        controller.enqueue(new TextEncoder().encode(piece));
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
      controller.close();
    },
  }));
  expect(await (await gw.fetch("/shop")).text()).toBe("abc");
});

test("what a fake upstream throws fails the request of the test", async () => {
  gw.upstreams.shop = () => expect(1).toBe(2) as never;
  await expect(gw.fetch("/shop")).rejects.toThrow("expected 1 to be 2");
  gw.upstreams.shop = () => "text" as never;
  await expect(gw.fetch("/shop")).rejects.toThrow("must return a Response, got string");
});

test("policies reach no network either", async () => {
  const token = [{ alg: "RS256", kid: "1" }, { sub: "ada", iss: "https://id.example/" }, {}].map((part) => btoa(JSON.stringify(part)).replaceAll("=", "")).join(".");
  await expect(gw.fetch("/id", { headers: { Authorization: `Bearer ${token}` } })).rejects.toThrow("https://id.example/.well-known/openid-configuration was requested");
});

test("resources change while the gateway runs", async () => {
  await gw.apply({ routes: [{ name: "new", paths: ["/new"], methods: ["GET"], service: "shop" }] });
  gw.upstreams.shop = () => new Response("new");
  expect((await gw.fetch("/new")).status).toBe(200);
  await expect(gw.apply({ routes: [{ name: "new", paths: ["/new"], methods: ["GET"], service: "nowhere" }] })).rejects.toThrow("service not found: nowhere");
});

test("a module runs as if it were time", async () => {
  const code = `
    import { addDocument } from "dgate/state";
    export const scheduled = async () => {
      const answer = await fetch("https://rates.example/");
      await addDocument({ collection: "rates", id: "latest", data: await answer.json() });
    };
  `;
  await gw.apply({ collections: [{ name: "rates" }], modules: [{ name: "rates", payload: btoa(code), schedule: "@yearly" }] });
  await expect(gw.runScheduled("rates")).rejects.toThrow("https://rates.example/ was requested");
  gw.upstreams["rates.example"] = () => Response.json({ EUR: 1 });
  await gw.runScheduled("rates");
  expect(await gw.state.getDocument("latest", "rates")).toMatchObject({ data: { EUR: 1 } });
  await expect(gw.runScheduled("nothing")).rejects.toThrow("nothing");
});

test("a path begins with a slash", async () => {
  await expect(gw.fetch("shop")).rejects.toThrow('invalid URL "shop": expected a path that begins with /');
});

test("the code of a test reaches no network", async () => {
  await expect(fetch("http://elsewhere.test/")).rejects.toThrow("tests have no network");
});

test("each test is tidied up after", () => expect(after).toBe(12));

test("headers with an underscore or a dot are dropped, as Caddy drops them", async () => {
  const shop = (request: Request) => Response.json(["x_user", "x.user", "x-user"].map((name) => request.headers.get(name)));
  const gw = gateway({
    services: [{ name: "shop", urls: ["http://shop.test"] }],
    routes: [{ name: "shop", paths: ["/"], methods: ["GET"], service: "shop" }],
  }, { upstreams: { shop } });
  const response = await gw.fetch("/", { headers: { x_user: "a", "x.user": "b", "x-user": "c" } });
  expect(await response.json()).toEqual([null, null, "c"]);
});

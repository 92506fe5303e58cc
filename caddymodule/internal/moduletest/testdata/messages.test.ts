import { clock, expect, gateway, test } from "dgate/test";

// The query parameter "do" selects what the hook does.
const payload = `
  const actions = {
    returnFalse: () => false,
    returnObject: async () => ({}),
    sendAndThrow(ctx) { ctx.socket().send("unsent"); throw new Error("private"); },
    assignObject(ctx, message) { message.data = {}; },
    deleteField(ctx, message) { delete message.email; },
    setHeader(ctx) { ctx.request().headers.set("a", "b"); },
    setQuery(ctx) { ctx.request().query.set("a", "b"); },
    respond(ctx) { ctx.json({}); },
    badCode: (ctx) => ctx.socket().close(1006),
    badDate: (ctx) => ctx.socket().closeAt(new Date(NaN)),
    pastDate: (ctx) => ctx.socket().closeAt(new Date(0)),
    async parse(ctx, message) { JSON.parse(message.data); },
    parsePart(ctx, message) { JSON.parse(message.data.slice(3)); },
    parseRest(ctx, message) { JSON.parse(message.data.slice(99)); },
    parseNested(ctx, message) { JSON.parse(message.readJson().body); },
    parseBytes(ctx, message) { JSON.parse(new TextDecoder().decode(message.data)); },
    parseOther() { JSON.parse("<html>"); },
    async parseEmptyResponse() { JSON.parse(await (await fetch("http://empty.test/")).text()); },
    async readResponse() { await new Response("<html>").json(); },
    readOwnEdit(ctx, message) { message.data = "<html>"; message.readJson(); },
    badPattern() { new RegExp("(" + Date.now()); },
    edit: (ctx, message) => message.writeJson({ ...message.readJson(), seen: true }),
    flip(ctx, message) { new Uint8Array(message.data).reverse(); },
    async ask(ctx, message) { message.data = await (await fetch("http://words.test/")).text(); },
    count(ctx, message) {
      ctx.set("count", ctx.get("count") + 1);
      message.data = [ctx.get("count"), ctx.socket().protocol, ctx.request().headers.get("X-Name")].join();
    },
  };
  export const requestModifier = (ctx) => { ctx.socket = 10; ctx.set("count", ctx.socket); };
  export const clientMessage = (ctx, message) => actions[ctx.queryParam("do")](ctx, message);
  export const upstreamMessage = clientMessage;
`;

const route = (name: string, ...use: object[]) => ({ name, paths: [`/${name}`], service: "up", use });

const gw = gateway({
  services: [{ name: "up", urls: ["http://up.test"] }],
  modules: [{ name: "hooks", payload, limits: { cpu: "1s" } }],
  routes: [
    route("hooks", { module: "hooks" }, { websocket: { module: "hooks" } }),
    route("inert", { module: "hooks" }),
    route("limits", { websocket: { max_message: "4B", close_after: "1h" } }),
  ],
});
gw.upstreams["empty.test"] = () => new Response("");

test.each([
  ["returnFalse", 1011],
  ["returnObject", 1011],
  ["sendAndThrow", 1011],
  ["assignObject", 1011],
  ["deleteField", 1011],
  ["setHeader", 1011],
  ["setQuery", 1011],
  ["respond", 1011],
  ["badCode", 1011],
  ["badDate", 1011],
  ["pastDate", 1008],
  ["parse", 1007],
  ["edit", 1007],
  ["parsePart", 1007],
  ["parseRest", 1007],
  ["parseOther", 1011],
  ["parseEmptyResponse", 1011],
  ["readResponse", 1011],
  ["readOwnEdit", 1011],
  ["badPattern", 1011],
])("%s closes with %s, and forwards nothing", async (action, code) => {
  const { client, upstream } = await gw.connect(`/hooks?do=${action}`);
  client.send("no JSON");
  await expect(client.receive()).rejects.toThrow(`closed with ${code}`);
  await expect(upstream.receive()).rejects.toThrow("closed with 1001");
});

test.each([
  ["parseNested", JSON.stringify({ body: '{"a":' })],
  ["parseBytes", new Uint8Array([123, 255, 125])],
  ["parse", new Uint8Array([1])],
])("%s blames the client for a decoded part of its message", async (action, message) => {
  const { client } = await gw.connect(`/hooks?do=${action}`);
  client.send(message);
  expect((await client.closed).code).toBe(1007);
});

test("bad JSON from the upstream is a failure of the hook", async () => {
  const { client, upstream } = await gw.connect("/hooks?do=edit");
  upstream.send("no JSON");
  expect(await client.closed).toEqual({ code: 1011, reason: "internal error" });
});

test("long numbers keep their digits", async () => {
  const { client, upstream } = await gw.connect("/hooks?do=edit");
  client.send('{"id":12345678901234567890}');
  expect(await upstream.receive()).toBe('{"id":12345678901234567890,"seen":true}');
});

test("binary data changes in place", async () => {
  const { client, upstream } = await gw.connect("/hooks?do=flip");
  client.send(new Uint8Array([1, 2, 255]));
  expect([...new Uint8Array((await upstream.receive()) as ArrayBuffer)]).toEqual([255, 2, 1]);
});

test("a close waits for the hook of an earlier message", async () => {
  gw.upstreams["words.test"] = () => new Response("fetched");
  const { client, upstream } = await gw.connect("/hooks?do=ask");
  client.send("a");
  client.close(4000, "bye");
  expect(await upstream.receive()).toBe("fetched");
  expect(await upstream.closed).toEqual({ code: 4000, reason: "bye" });
});

test("each connection has its own state, which begins with the handshake's", async () => {
  for (const name of ["ada", "bob"]) {
    const { client, upstream } = await gw.connect("/hooks?do=count", { protocols: "v1", headers: { "X-Name": name } });
    client.send("");
    expect(await upstream.receive()).toBe(`11,v1,${name}`);
    upstream.send("");
    expect(await client.receive()).toBe(`12,v1,${name}`);
  }
});

test("without the policy, the hooks do not run", async () => {
  const { client, upstream } = await gw.connect("/inert?do=returnFalse");
  client.send("unchanged");
  expect(await upstream.receive()).toBe("unchanged");
});

test("max_message limits only the client", async () => {
  const { client, upstream } = await gw.connect("/limits");
  upstream.send("12345");
  expect(await client.receive()).toBe("12345");
  client.send("1234");
  expect(await upstream.receive()).toBe("1234");
  client.send("12345");
  expect((await client.closed).code).toBe(1009);
});

test("close_after follows the clock", async () => {
  const { client } = await gw.connect("/limits");
  clock.advance("1h");
  expect((await client.closed).code).toBe(1008);
});

test("a refused handshake names its status", async () => {
  await expect(gw.connect("/nowhere")).rejects.toThrow("status 404");
});

test("a hook cannot be taken from an open connection", async () => {
  const exporting = (hook: string) => ({
    modules: [{ name: "one", payload: `export function ${hook}() {}` }],
    routes: [route("one", { websocket: { module: "one" } })],
  });
  await expect(gw.apply(exporting("requestModifier"))).rejects.toThrow("needs the hook clientMessage");

  await gw.apply(exporting("clientMessage"));
  const { client } = await gw.connect("/one");
  await gw.apply(exporting("upstreamMessage"));
  client.send("unseen");
  expect((await client.closed).code).toBe(1012);
});

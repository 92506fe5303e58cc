import { hmac } from "dgate/crypto";
import { beforeEach, clock, expect, type Gateway, gateway, test } from "dgate/test";

const key = "made-up-key-for-the-tests-0123456789";
const secret = "whsec_bWFkZS11cC1zZWNyZXQtb2YtYWRhLTAx";

let gw: Gateway;
let received: { headers: Headers; body: string }[];
let respond: (body: string) => Response;

beforeEach(async () => {
  clock.set("2030-01-01T00:00:00Z");
  received = [];
  respond = () => new Response(null, { status: 204 });

  const ada = async (request: Request) => {
    const body = await request.text();
    received.push({ headers: request.headers, body });
    return respond(body);
  };
  gw = gateway(["resources.yaml", { secrets: [{ name: "webhook-ada", data: secret }] }], {
    env: { APP_KEY: key },
    upstreams: { "ada.example.com": ada },
  });
  await gw.state.addDocument({ collection: "receivers", id: "ada", data: { url: "https://ada.example.com/" } });
});

const post = (body: string, receiver = "ada") =>
  gw.fetch(`/events/${receiver}`, { method: "POST", headers: { "X-API-Key": key }, body });
const outbox = () => gw.state.listDocuments({ collection: "outbox" });

// Returns the bodies that a run after this time sends.
async function runAfter(time: string) {
  const before = received.length;
  clock.advance(time);
  await gw.runScheduled("webhooks");
  return received.slice(before).map(({ body }) => body);
}

test("signs an event, and sends it once", async () => {
  const { id } = await (await post('"thé"')).json();
  expect(await runAfter("1s")).toEqual(['"thé"']);
  expect(await outbox()).toEqual([]);

  const { headers } = received[0];
  expect(headers.get("Webhook-Id")).toBe(id);
  expect(headers.get("Webhook-Timestamp")).toBe("1893456001");
  const signed = hmac("sha256", "made-up-secret-of-ada-01", `${id}.1893456001."thé"`, "base64");
  expect(headers.get("Webhook-Signature")).toBe(`v1,${signed}`);
});

test("backs off while the receiver is down, and then catches up", async () => {
  respond = () => Response.error();
  await post("1");
  clock.advance("1s");
  await post("2");

  expect(await runAfter("1s")).toEqual(["1"]);
  expect(await runAfter("4s")).toEqual([]);
  expect(await runAfter("1s")).toEqual(["1"]);
  expect(await runAfter("9s")).toEqual([]);

  respond = () => new Response("thanks");
  expect(await runAfter("1s")).toEqual(["1", "2"]);
});

test("a rejected event does not hold up the next", async () => {
  respond = (body) => new Response(null, { status: body === "1" ? 500 : 204 });
  await post("1");
  clock.advance("1s");
  await post("2");

  expect(await runAfter("1s")).toEqual(["1", "2"]);
  expect(await runAfter("4s")).toEqual([]);
  expect(await runAfter("1s")).toEqual(["1"]);
  expect(received[2].headers.get("Webhook-Id")).toBe(received[0].headers.get("Webhook-Id"));
});

test("an event that gets no response does not hold up the next for long", async () => {
  respond = (body) => (body === "1" ? Response.error() : new Response("thanks"));
  await post("1");
  clock.advance("1s");
  await post("2");

  for (let failures = 1; failures < 5; failures++) {
    expect(await runAfter("1m")).toEqual(["1"]);
  }
  expect(await runAfter("1m")).toEqual(["1", "2"]);
});

test("serves more than 1000 receivers", async () => {
  for (let i = 0; i < 1000; i++) {
    await gw.state.addDocument({ collection: "receivers", id: `a${i}`, data: { url: "https://idle.example.com/" } });
  }
  await post("1"); // ada sorts after them
  expect(await runAfter("1s")).toEqual(["1"]);
});

test("retries do not extend the three days", async () => {
  await post("1");
  respond = () => Response.error();
  expect(await runAfter("24h")).toEqual(["1"]);
  respond = () => new Response(null, { status: 500 });
  expect(await runAfter("47h")).toEqual(["1"]);

  const [entry] = await outbox();
  expect(entry.expiresAt).toMatch(/^2030-01-04T00:00:0/);
});

test("requires the key and a known receiver", async () => {
  expect((await gw.fetch("/events/ada", { method: "POST", body: "1" })).status).toBe(401);
  expect((await post("1", "eve")).status).toBe(404);
});

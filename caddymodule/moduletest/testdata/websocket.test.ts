import { expect, gateway, test } from "dgate/test";

test("the handshake of a WebSocket goes to a mock", async () => {
  const gw = gateway({
    modules: [{ name: "connects", payload: `
      export const requestHandler = () => new Promise((done) => {
        new WebSocket("wss://feed.example/").onerror = (event) => done(new Response(event.message));
      });
    ` }],
    routes: [{ name: "connects", paths: ["/"], methods: ["GET"], modules: ["connects"] }],
  });
  gw.upstreams["feed.example"] = () => new Response("no", { status: 403 });
  expect(await (await gw.fetch("/")).text()).toContain("403");
});

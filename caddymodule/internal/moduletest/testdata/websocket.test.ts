import { expect, gateway, test } from "dgate/test";

test("the handshake of a WebSocket goes to a mock", async () => {
  const gw = gateway({
    // The first use of WebSocket compiles its classes, which can exceed the default CPU limit under the race detector.
    modules: [{ name: "connects", limits: { cpu: "1s" }, payload: `
      export const requestHandler = () => new Promise((done) => {
        new WebSocket("wss://feed.example/").onerror = (event) => done(new Response(event.message));
      });
    ` }],
    routes: [{ name: "connects", paths: ["/"], methods: ["GET"], modules: ["connects"] }],
  });
  gw.upstreams["feed.example"] = () => new Response("no", { status: 403 });
  expect(await (await gw.fetch("/")).text()).toContain("403");
});

import { expect, gateway, test } from "dgate/test";

const gw = gateway("resources.yaml", {
  upstreams: {
    backend: (request) => new Response(request.headers.get("X-Request-ID"), { headers: { "X-Powered-By": "PHP" } }),
    beta: () => Response.error(), // a connection failure
  },
});

test("changes the request and the response", async () => {
  const response = await gw.fetch("/proxy");
  expect(await response.text()).not.toBe("");
  expect(response.headers.has("X-Powered-By")).toBe(false);
});

test("responds while the chosen service is down", async () => {
  const response = await gw.fetch("/proxy?beta");
  expect(response.status).toBe(502);
  expect(await response.json()).toEqual({ message: expect.stringContaining("start the service beta") });
});

import { expect, gateway, test } from "dgate/test";

const gw = gateway("resources.yaml", {
  upstreams: {
    greeter: (request) => Response.json({ message: `hello ${request.headers.get("X-Greet")}` }),
    beta: () => Response.error(),
  },
});

test("sends the user upstream and signs the response", async () => {
  const response = await gw.fetch("/hello?user=ada");
  expect(response.status).toBe(200);
  expect(await response.json()).toEqual({ message: "hello ada", signature: "21fe1aa6" });
});

test("the default user is stranger", async () => {
  const response = await gw.fetch("/hello");
  expect(await response.json()).toMatchObject({ message: "hello stranger" });
});

test("responds while the chosen service is down", async () => {
  const response = await gw.fetch("/hello?beta");
  expect(response.status).toBe(503);
  expect(await response.json()).toEqual({ message: "back soon" });
});

test("responds without an upstream", async () => {
  expect(await (await gw.fetch("/ping")).text()).toBe("pong\n");
});

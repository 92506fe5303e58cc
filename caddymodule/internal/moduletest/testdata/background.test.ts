// A gateway in a test sends nothing by itself.
import { asyncSleep } from "dgate";
import { expect, gateway, test } from "dgate/test";

const route = { name: "shop", paths: ["/"], methods: ["GET"], service: "shop" };
const health_checks = { active: { uri: "/health" }, passive: { fail_duration: "1h", unhealthy_status: [404] } };

test.each([
  { urls: ["http://shop.test"], proxy: { health_checks } },
  { urls: ["https://shop.test:8443"], discovery: "dns", proxy: { health_checks } },
  { urls: ["http://_http._tcp.shop.test"], discovery: "srv" },
])("the mock of $urls gets every request, and no others", async (service) => {
  const paths: string[] = [];
  const shop = (request: Request) => {
    paths.push(new URL(request.url).pathname);
    return new Response("", { status: 404 });
  };
  const gw = gateway({ services: [{ name: "shop", ...service }], routes: [route] }, { upstreams: { shop } });
  for (let i = 0; i < 3; i++) expect((await gw.fetch("/")).status).toBe(404);
  expect(paths).toEqual(["/", "/", "/"]);
});

test("invalid health checks are still rejected", async () => {
  const gw = gateway({ services: [{ name: "shop", urls: ["http://shop.test"], proxy: { health_checks: { active: { interval: "5s" } } } }] });
  await expect(gw.fetch("/")).rejects.toThrow("must have uri or port");
});

test("a scheduled module runs only when the test runs it", async () => {
  let runs = 0;
  const payload = `export const scheduled = async () => { await fetch("http://job.test/") }`;
  const gw = gateway({ modules: [{ name: "job", payload, schedule: "@every 1s" }] }, { upstreams: { "job.test": () => new Response(String(++runs)) } });
  await gw.runScheduled("job");
  await asyncSleep("1200ms"); // longer than the interval
  expect(runs).toBe(1);
});

test("a scheduled module fails if it ends before its work", async () => {
  const payload = `export const scheduled = () => { fetch("http://job.test/") }`;
  const gw = gateway({ modules: [{ name: "job", payload, schedule: "@daily" }] }, { upstreams: { "job.test": () => new Response() } });
  await expect(gw.runScheduled("job")).rejects.toThrow("await it");
});

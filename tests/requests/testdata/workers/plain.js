// The Worker of TestWorkers and TestWorkerd. The last segment of the path selects a handler.
const sleep = (ms) => new Promise((done) => setTimeout(done, ms));
const upper = (body) => body
  .pipeThrough(new TextDecoderStream())
  .pipeThrough(new TransformStream({ transform: (text, out) => out.enqueue(text.toUpperCase()) }))
  .pipeThrough(new TextEncoderStream());
const gzip = { headers: { "Content-Encoding": "gzip" } };
const hello = () => new Response("hello").body;
let token, socket;

const handlers = {
  echo: ({ request }) => new Response(request.body),
  upper: ({ request }) => new Response(upper(request.body)),
  text: async ({ request }) => new Response(await request.text()),
  proxy: ({ request, up }) => fetch(up("echo"), request),
  proxyUpper: ({ request, up }) => fetch(up("echo"), { method: "POST", body: upper(request.body) }),
  proxyClone: ({ request, up }) => fetch(up("echo"), request.clone()),
  proxyLogged({ request, up, ctx }) {
    ctx.waitUntil(sleep(10));
    return fetch(up("echo"), request);
  },

  clone: ({ request, up }) => fetch(up("length"), request.clone()),
  cloned: ({ request, up }) => (request.clone(), fetch(up("length"), request)),
  cloneBody: ({ request, up }) => fetch(up("length"), { method: "POST", body: request.clone().clone().body }),
  cloneResponse: async ({ up }) => (await fetch(up("large"))).clone(),

  background({ request, ctx, report }) {
    ctx.waitUntil(report(request.text()));
    return new Response(null, { status: 202 });
  },
  later({ request, ctx, report }) {
    ctx.waitUntil(report(sleep(20).then(() => request.text())));
    return new Response("accepted", { status: 202 });
  },
  async read({ request, ctx, up, report }) {
    // The client leaves when it hears of the start, which would stop a Worker that has not called waitUntil yet.
    const started = Promise.resolve().then(() => fetch(up("report"), { method: "POST", body: "started" }));
    const work = started.then(() => report(request.text()));
    ctx.waitUntil(work);
    return work;
  },
  truncated: async ({ up }) => new Response(upper((await fetch(up("truncated"))).body)),

  gzipString: () => new Response("hello", gzip),
  gzipStream: () => new Response(upper(hello()), gzip),
  gzipManual: () => new Response(hello().pipeThrough(new CompressionStream("gzip")), { ...gzip, encodeBody: "manual" }),
  gzipTwice: () => new Response(hello().pipeThrough(new CompressionStream("gzip")), gzip),
  gzipFetched: ({ up }) => fetch(up("gzip")),
  gzipAdded: async ({ up }) => new Response((await fetch(up("length"))).body, gzip),
  async gzipChanged({ up }) {
    const response = await fetch(up("gzip"), { headers: { "Accept-Encoding": "identity" } });
    return new Response(upper(response.body), response);
  },
  brotli: () => new Response("hello", { headers: { "Content-Encoding": "br" } }),

  socket: ({ request, up }) => fetch(up("socket"), request),
  async socketCopied({ request, up }) {
    const response = await fetch(up("socket"), request);
    return new Response(response.body, response);
  },

  async socketShared({ up }) {
    const ws = await (socket ??= new Promise((open) => new WebSocket(up("socket").replace("http", "ws")).addEventListener("open", (e) => open(e.target))));
    ws.send("hello");
    return new Response("sent");
  },

  events: ({ ctx, report }) => new Response(new ReadableStream({
    async pull(out) {
      out.enqueue(new TextEncoder().encode("data: 1\n\n"));
      await sleep(20);
    },
    cancel: () => ctx.waitUntil(report(Promise.resolve("canceled"))),
  })),
  failsAtOnce: () => new Response(new ReadableStream({ start: (out) => sleep(50).then(() => out.error(new Error("failed"))) })),
  redirected: ({ request, up }) => fetch(up("redirect"), { method: "POST", body: request.body }).then(() => new Response("resolved"), () => new Response("rejected")),

  async token({ up, ctx }) {
    token ??= fetch(up("held")).then((r) => r.text()).finally(() => { token = undefined; });
    ctx.waitUntil(token);
    return new Response(await token);
  },
};

export default {
  fetch(request, env, ctx) {
    const url = new URL(request.url);
    const up = (path) => `${url.searchParams.get("up")}/${path}`;
    const report = (text) => text.catch(() => "rejected").then((body) => fetch(up("report"), { method: "POST", body }));
    return handlers[url.pathname.split("/").pop()]({ request, ctx, up, report });
  },
};

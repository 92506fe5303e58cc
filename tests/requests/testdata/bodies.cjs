// An upstream that reports what it has read. It listens on two ports: HTTP/1.1 and h2c.
const crypto = require("node:crypto");
const http = require("node:http");
const http2 = require("node:http2");

const uploads = new Map(); // by the query's id: a promise of "length sha256", or of "broken"

function digest(req) {
  return new Promise((resolve) => {
    const hash = crypto.createHash("sha256");
    let length = 0;
    req.on("data", (part) => {
      length += part.length;
      hash.update(part);
    });
    req.on("aborted", () => resolve("broken"));
    req.on("error", () => resolve("broken"));
    req.on("end", () => resolve(`${length} ${hash.digest("hex")}`));
  });
}

async function serve(req, res) {
  const url = new URL(req.url, "http://upstream");
  const id = url.searchParams.get("id");
  switch (url.pathname) {
    case "/seen":
      return res.end((await uploads.get(id)) ?? "nothing");
    case "/echo":
      return req.pipe(res);
    case "/broken":
      await digest(req);
      return res.write("half", () => res.destroy(new Error("broken")));
    case "/early":
      res.write("started\n");
  }
  uploads.set(id, digest(req));
  res.end(await uploads.get(id));
}

const [h1, h2] = process.argv.slice(2);
http2.createServer(serve).on("stream", (stream) => stream.on("error", () => {})).listen(h2, "127.0.0.1", () => {
  http.createServer({ keepAliveTimeout: 3600e3, requestTimeout: 0 }, serve).listen(h1, "127.0.0.1");
});

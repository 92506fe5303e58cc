// An Express application. Its headers tell which page it has served.
// The arguments are a directory of static files, and the paths of the pages.
const express = require("express");
const { relative } = require("node:path");

const [files, ...paths] = process.argv.slice(2);

// Of repeated values it takes the last, as PHP and Rails do.
function describe(req, res, method, path) {
  res.set({
    "X-Host": req.hostname.toLowerCase(),
    "X-Method": method,
    "X-Path": path,
    "X-Action": encodeURIComponent([req.query.action ?? ""].flat().at(-1)),
    "X-Mode": decodeURIComponent([...(req.get("Cookie") ?? "").matchAll(/\bmode=([\w%]*)/g)].at(-1)?.[1] ?? ""),
    "X-User": req.get("X-User") ?? "",
    "Cache-Control": "max-age=600",
    Vary: "Cookie",
  });
}

function serve(router, pattern, path) {
  const handler = (method) => (req, res) => {
    describe(req, res, method, path(req.params));
    res.type("json").end('{"usage":{"prompt_tokens":500,"completion_tokens":500}}');
  };
  router.get(pattern, handler("GET")).post(pattern, handler("POST"));
}

const app = express();
app.set("query parser", "extended"); // the default before Express 5
app.use((req, res, next) => (res.set("X-Upstream", "express"), next()));
const admin = express.Router();
app.use("/admin", admin);
serve(app, "/users/:id/x", ({ id }) => `/users/${encodeURIComponent(id)}/x`);
serve(app, "/npm/:name", ({ name }) => `/npm/${encodeURIComponent(name).replace("%40", "@")}`);
for (const path of paths) {
  if (path.startsWith("/admin")) serve(admin, path.slice("/admin".length) || "/", () => path);
  else serve(app, path, () => path);
}
app.use(express.static(files, { setHeaders: (res, file) => describe(res.req, res, "GET", `/${relative(files, file)}`) }));
app.use((req, res) => res.status(404).end());
app.use((error, req, res, next) => res.status(error.status ?? 500).end());

const server = app.listen(0, "127.0.0.1", () => console.log(`listening on 127.0.0.1:${server.address().port}.`));
server.keepAliveTimeout = 0; // a connection that it closes could fail a POST

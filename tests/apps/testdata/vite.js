// Vite and Chromium. An edit must reach the page over the WebSocket, without a reload.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { on, once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";

export async function serve({ url, data }) {
  const vite = await import("vite");
  // Vite would take the writing of the page for an edit, and reload it.
  const watch = { ignored: ["**/*.html"] };
  const server = await vite.createServer({ root: data, server: { host: url.hostname, port: Number(url.port), watch } });
  server.ws.on("ping", (_, client) => client.send("pong"));
  // If its WebSocket fails at a proxy, the page connects directly, which would hide that failure.
  server.httpServer.prependListener("upgrade", (request, socket) => {
    if (!request.headers["x-forwarded-for"]) socket.destroy();
  });
  await server.listen();
}

export async function use({ url, data, name }) {
  // The page reports what it sees to this server.
  const listener = createServer((_, response) => response.end()).listen(0, url.hostname);
  await once(listener, "listening");
  const reports = on(listener, "request");
  const expect = async (want) => {
    assert.equal((await reports.next()).value[0].url, want);
    console.log(want);
  };
  const edit = (word) => writeFileSync(`${data}/${name}-word.js`, `export default "${word}";`);
  edit("first");
  writeFileSync(`${data}/${name}.html`, `<script type="module" src="/${name}.js"></script>`);
  writeFileSync(
    `${data}/${name}.js`,
    `import word from "./${name}-word.js";
    const report = (path) => fetch("http://${url.hostname}:${listener.address().port}" + path, { mode: "no-cors" });
    import.meta.hot.accept("./${name}-word.js", (next) => report("/updated/" + next.default));
    import.meta.hot.on("pong", () => report("/loaded/" + word));
    import.meta.hot.send("ping");`,
  );
  const flags = ["--headless", "--no-sandbox", "--disable-gpu", "--user-data-dir=profile", "--remote-debugging-pipe"];
  const offline = ["--disable-background-networking", `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${url.hostname}`];
  // Chromium exits when the debugging pipe closes, so it cannot outlive this process.
  const browser = spawn("chromium", [...flags, ...offline, `${url.origin}/${name}.html`], {
    stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"],
    detached: true,
  });
  await expect("/loaded/first");
  edit("second");
  await expect("/updated/second");
  process.kill(-browser.pid, "SIGKILL");
  await once(browser, "exit");
}

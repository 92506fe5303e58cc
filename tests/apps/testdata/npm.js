// Verdaccio and npm. The path of a scoped package has %2f, and the lock file gets a URL that is built from Host.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { MiB, noise, run, same } from "./shared.js";

export async function serve({ url, data }) {
  const { runServer } = await import("verdaccio");
  const server = await runServer({
    self_path: data,
    storage: data,
    uplinks: {},
    packages: { "**": { access: "$all", publish: "$all" } },
    web: { enable: false },
    log: { type: "stdout", level: "warn" },
  });
  server.listen(url.port, url.hostname);
}

export function use({ url, name }) {
  const settings = [`registry=${url}`, `//${url.host}/:_authToken=any`, "audit=false", "update-notifier=false"];
  writeFileSync(".npmrc", [...settings, "fetch-retries=0"].join("\n"));
  const content = noise(MiB);
  const scoped = `@tests/${name}`;
  mkdirSync("library");
  writeFileSync("library/package.json", JSON.stringify({ name: scoped, version: "1.0.0" }));
  writeFileSync("library/file", content);
  writeFileSync("package.json", "{}");
  run("npm", "publish", "./library");
  run("npm", "install", "--cache=empty", scoped);
  same("installed", readFileSync(`node_modules/${scoped}/file`), content);
  const { resolved } = JSON.parse(readFileSync("package-lock.json")).packages[`node_modules/${scoped}`];
  assert.equal(new URL(resolved).origin, url.origin);
  console.log(resolved);
}

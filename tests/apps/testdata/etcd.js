// etcd and etcdctl, which use gRPC: unary calls, an error status, and streams in both directions.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { createInterface } from "node:readline";
import { run } from "./shared.js";

export function serve({ url, data }) {
  const listen = ["--listen-client-urls", url.origin, "--listen-peer-urls", `http://${url.hostname}:0`];
  run("etcd", "--data-dir", `${data}/etcd`, "--advertise-client-urls", url.origin, ...listen);
}

export async function use({ url, name }) {
  const flags = ["--endpoints", url.origin, "--dial-timeout=1m", "--command-timeout=1m"];
  const etcdctl = (...args) => String(run("etcdctl", ...flags, ...args));
  etcdctl("put", name, "first");
  console.log(etcdctl("get", name));

  const watch = spawn("etcdctl", [...flags, "watch", "--rev=1", name]);
  process.on("exit", () => watch.kill());
  const events = [];
  for await (const line of createInterface(watch.stdout)) {
    events.push(line);
    if (line === "first") etcdctl("put", name, "second");
    if (line === "second") break;
  }
  assert.deepEqual(events, ["PUT", name, "first", "PUT", name, "second"]);

  const lease = etcdctl("lease", "grant", "600").split(" ")[1];
  assert.match(etcdctl("lease", "keep-alive", "--once", lease), /keepalived/);
  assert.match(String(spawnSync("etcdctl", [...flags, "lease", "revoke", "1"]).stderr), /lease not found/);
  assert.match(etcdctl("snapshot", "save", "snapshot"), /Snapshot saved/);
}

// rclone as WebDAV server and client. The Destination of a MOVE must match Host.
import { readFileSync, writeFileSync } from "node:fs";
import { MiB, noise, run, same } from "./shared.js";

export const serve = ({ url, data }) => run("rclone", "serve", "webdav", data, "--addr", url.host);

export function use({ url, name }) {
  const rclone = (...args) => run("rclone", "--webdav-url", url.origin, "--retries=1", "--low-level-retries=1", ...args);
  const folder = `:webdav:${name}`;
  const content = noise(12 * MiB);
  writeFileSync("file", content);
  rclone("copyto", "file", `${folder}/a b/é 100%`);
  rclone("moveto", `${folder}/a b/é 100%`, `${folder}/moved`);
  rclone("copyto", `${folder}/moved`, "copy", "--multi-thread-cutoff=1M", "--multi-thread-chunk-size=4M");
  same("download in parts", readFileSync("copy"), content);
  same("offset", rclone("cat", `${folder}/moved`, "--offset=1000", "--count=100"), content.subarray(1000, 1100));
  console.log(String(rclone("lsf", "--recursive", folder)));
  rclone("purge", folder);
}

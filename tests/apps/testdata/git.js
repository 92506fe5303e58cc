// git http-backend and git. A large push is sent in chunks.
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { MiB, noise, run, same } from "./shared.js";

// The backend is a CGI program.
export function serve({ url, data }) {
  createServer(async (request, response) => {
    const { pathname, search } = new URL(request.url, url);
    const env = {
      ...process.env,
      GIT_PROJECT_ROOT: data,
      GIT_HTTP_EXPORT_ALL: "1",
      REMOTE_USER: "tester",
      REQUEST_METHOD: request.method,
      PATH_INFO: pathname,
      QUERY_STRING: search.slice(1),
      CONTENT_TYPE: request.headers["content-type"],
      HTTP_CONTENT_ENCODING: request.headers["content-encoding"],
      HTTP_GIT_PROTOCOL: request.headers["git-protocol"],
    };
    const backend = spawn("git", ["http-backend"], { env, stdio: ["pipe", "pipe", "inherit"] });
    request.pipe(backend.stdin);
    const output = await buffer(backend.stdout);
    const end = output.indexOf("\r\n\r\n");
    const lines = output.toString("latin1", 0, end).split("\r\n");
    const { Status = "200", ...headers } = Object.fromEntries(lines.map((line) => line.split(": ")));
    response.writeHead(parseInt(Status), headers).end(output.subarray(end + 4));
  }).listen(url.port, url.hostname);
}

export function use({ url, data, name }) {
  const git = (...args) => run("git", "-c", "user.name=Tester", "-c", "user.email=tester@example.com", ...args);
  const remote = `${url.origin}/${name}.git`;
  const content = noise(12 * MiB);
  git("init", "--bare", "--initial-branch=main", `${data}/${name}.git`);
  git("init", "--initial-branch=main", "work");
  writeFileSync("work/file", content);
  git("-C", "work", "add", "file");
  git("-C", "work", "commit", "--message=Add a file");
  git("-C", "work", "push", remote, "main");
  git("clone", remote, "clone");
  same("clone", readFileSync("clone/file"), content);
}

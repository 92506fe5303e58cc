// Talks to server.js through a gateway, and fails if anything differs. Arguments: the origin, and a path prefix.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createClient } from "graphql-ws";
import { io } from "socket.io-client";
import WebSocket from "ws";

const [origin, prefix] = process.argv.slice(2);

async function open() {
  const socket = new WebSocket(`${origin}${prefix}/echo`, ["first", "second"]);
  await once(socket, "open");
  assert.equal(socket.protocol, "second");
  return socket;
}

const socket = await open();
for (const size of [0, 125, 126, 65535, 65536, 1 << 20]) {
  for (const binary of [false, true]) {
    const data = Buffer.alloc(size, binary ? 0xfe : "text");
    socket.send(data, { binary });
    assert.deepEqual(await once(socket, "message"), [data, binary]);
  }
}

socket.send("frag", { fin: false });
socket.ping("client");
assert.deepEqual(await once(socket, "pong"), [Buffer.from("client")]);
socket.send("ments");
assert.deepEqual(await once(socket, "message"), [Buffer.from("fragments"), false]);
socket.send("ping me");
assert.deepEqual(await once(socket, "message"), [Buffer.from("pong server"), false]);
socket.terminate();

for (const [end, code, reason] of [
  [(socket) => socket.close(4002, "bye"), 4002, "bye"],
  [(socket) => socket.close(), 1005, ""],
  [(socket) => socket.send("close"), 4001, "asked for"],
  [(socket) => socket.send("break"), 1006, ""],
]) {
  const socket = await open();
  end(socket);
  assert.deepEqual(await once(socket, "close"), [code, Buffer.from(reason)]);
}

const graphql = createClient({ url: `${origin}${prefix}/graphql`, webSocketImpl: WebSocket, retryAttempts: 0 });
const counts = [];
for await (const result of graphql.iterate({ query: "subscription { count }" })) {
  counts.push(result.data.count);
}
assert.deepEqual(counts, [1, 2]);

const events = io(origin, { path: `${prefix}/socket.io`, transports: ["websocket"], reconnection: false });
const value = { text: "café", bytes: Buffer.from([0, 255]) };
assert.deepEqual(await events.emitWithAck("echo", value), value);
events.close();

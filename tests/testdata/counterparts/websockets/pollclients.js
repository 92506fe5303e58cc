// Polls two replicas of pollserver.js through a gateway with sticky sessions, and fails if a client loses its session.
// Arguments: the origin, and a path prefix.
import assert from "node:assert/strict";
import { io } from "socket.io-client";

const [origin, prefix] = process.argv.slice(2);

/** @typedef {import("socket.io-client").Socket} Socket */

/** @type {Map<string, Socket[]>} */
const clientsByReplica = new Map();
for (let i = 0; i < 24; i++) {
  const socket = io(origin, {
    path: `${prefix}/socket.io`,
    transports: ["polling"],
    withCredentials: true, // keeps the gateway's cookie
    reconnection: false,
    forceNew: true,
  });
  socket.on("connect_error", (error) => assert.fail(`a client could not connect: ${error}`));
  socket.on("disconnect", (reason) => assert.equal(reason, "io client disconnect"));

  const replica = await socket.emitWithAck("where");
  clientsByReplica.set(replica, [...(clientsByReplica.get(replica) ?? []), socket]);
}
assert.equal(clientsByReplica.size, 2);

// After a broadcast, all clients of the quiet replica poll again, and get nothing until the next ping.
const [[quietReplica, quiet], [, busy]] = [...clientsByReplica].sort((a, b) => b[1].length - a[1].length);
const news = quiet.map((socket) => new Promise((resolve) => socket.once("news", resolve)));
quiet[0].emit("broadcast");
await Promise.all(news);

// The other replica goes on responding for longer than the gateway needs to notice the silence.
for (let i = 0; i < 12; i++) {
  await busy[0].emitWithAck("think", 1000);
}

const replicas = await Promise.all(quiet.map((socket) => socket.emitWithAck("where")));
assert.deepEqual(new Set(replicas), new Set([quietReplica]));

for (const socket of [...quiet, ...busy]) {
  socket.close();
}

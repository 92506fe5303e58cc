// Socket.IO, with long polling, with a WebSocket, and with an upgrade from one to the other.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { noise, same } from "./shared.js";

export function serve({ url }) {
  const server = new Server(createServer().listen(url.port, url.hostname));
  server.on("connection", (socket) => socket.on("echo", (message, reply) => reply(message)));
}

export async function use({ url }) {
  const content = noise(200_000);
  for (const transports of [["polling"], ["websocket"], ["polling", "websocket"]]) {
    const socket = io(url.origin, { transports, forceNew: true, reconnection: false });
    socket.on("connect_error", assert.ifError);
    socket.io.engine.on("upgradeError", assert.ifError);
    if (transports.length > 1) await once(socket.io.engine, "upgrade");
    same(transports.join(), await socket.emitWithAck("echo", content), content);
    assert.equal(socket.io.engine.transport.name, transports.at(-1));
    socket.close();
  }
}

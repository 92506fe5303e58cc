// Serves an echo with ws, a subscription with graphql-ws, and Socket.IO.
import { createServer } from "node:http";
import { buildSchema } from "graphql";
import { useServer } from "graphql-ws/use/ws";
import { Server } from "socket.io";
import { WebSocketServer } from "ws";

const echo = new WebSocketServer({ noServer: true, perMessageDeflate: true, handleProtocols: () => "second" });
echo.on("connection", (socket) => {
  socket.on("pong", (data) => socket.send(`pong ${data}`));
  socket.on("message", (data, binary) => {
    const text = data.toString();
    if (text === "ping me") socket.ping("server");
    else if (text === "close") socket.close(4001, "asked for");
    else if (text === "break") socket.terminate();
    else socket.send(data, { binary });
  });
});

async function* count() {
  yield* [{ count: 1 }, { count: 2 }];
}

const graphql = new WebSocketServer({ noServer: true });
const schema = buildSchema("type Query { unused: Int } type Subscription { count: Int }");
useServer({ schema, roots: { subscription: { count } } }, graphql);

const server = createServer();
server.on("upgrade", (request, socket, head) => {
  const target = { "/echo": echo, "/graphql": graphql }[request.url];
  target?.handleUpgrade(request, socket, head, (accepted) => target.emit("connection", accepted, request));
});

new Server(server, { destroyUpgrade: false }).on("connection", (socket) => {
  socket.on("echo", (value, acknowledge) => acknowledge(value));
});
server.listen(process.env.PORT, "127.0.0.1");

// Serves Socket.IO by long polling, with the default interval of pings.
import { createServer } from "node:http";
import { Server } from "socket.io";

const server = createServer();
const io = new Server(server, { transports: ["polling"] });

io.on("connection", (socket) => {
  socket.on("where", (acknowledge) => acknowledge(process.env.PORT));
  socket.on("broadcast", () => io.emit("news"));
  socket.on("think", (milliseconds, acknowledge) => setTimeout(acknowledge, milliseconds));
});
server.listen(Number(process.env.PORT), "127.0.0.1");

// Makes the same edit as the hooks of BenchmarkWebSocketMessage, for comparison. Arguments: a port, and the upstream.
import WebSocket, { WebSocketServer } from "ws";

const [port, upstreamURL] = process.argv.slice(2);

function forward(from, to) {
  from.on("close", () => to.terminate());
  from.on("message", (data) => {
    const event = JSON.parse(data);
    event.email = "***@example.com";
    to.send(JSON.stringify(event));
  });
}

new WebSocketServer({ host: "127.0.0.1", port }).on("connection", (client) => {
  const upstream = new WebSocket(upstreamURL);
  client.pause();
  upstream.on("open", () => client.resume());
  forward(client, upstream);
  forward(upstream, client);
});

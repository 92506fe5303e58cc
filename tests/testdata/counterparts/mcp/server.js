// An MCP server on the official SDK, for the current revision and the older ones.
import { createServer } from "node:http";
import { localhostHostValidation, toNodeHandler } from "@modelcontextprotocol/node";
import { createMcpHandler, inputRequired, McpServer } from "@modelcontextprotocol/server";

/** @param {string} text */
function result(text) {
  return { content: [{ type: "text", text }] };
}

function newServer() {
  const server = new McpServer({ name: "library", version: "1.0.0" });
  server.registerTool("search", {}, () => result("found"));
  server.registerTool("delete", {}, () => result("deleted"));

  // The client must repeat this call with the user's confirmation.
  server.registerTool("read", {}, (ctx) => {
    if (ctx.mcpReq.inputResponses?.sure) {
      return result("confirmed");
    }

    const sure = inputRequired.elicit({ message: "Sure?", requestedSchema: { type: "object", properties: {} } });
    return inputRequired({ inputRequests: { sure }, requestState: "asked" });
  });
  return server;
}

// The SDK's adapters for Express and Hono check the host like this by default.
const acceptsHost = localhostHostValidation();
const handle = toNodeHandler(createMcpHandler(newServer));

createServer((request, response) => {
  if (acceptsHost(request, response)) {
    void handle(request, response);
  }
}).listen(Number(process.env.PORT), "127.0.0.1");

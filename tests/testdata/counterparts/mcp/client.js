// Uses an MCP server with the official SDK, and prints the outcome of each action by revision, as JSON.
// Usage: node client.js URL KEY REVISION...
import dns from "node:dns";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";

const [url, key, ...revisions] = process.argv.slice(2);
const current = "2026-07-28";

// fetch cannot set Host, so the URL has a public name, which leads to this machine.
const { lookup } = dns;
dns.lookup = (_name, ...rest) => lookup("127.0.0.1", ...rest);

/** @param {string} revision */
async function connect(revision) {
  const options =
    revision === current ? { versionNegotiation: { mode: "auto" } } : { supportedProtocolVersions: [revision] };
  const client = new Client({ name: "ada", version: "1.0.0" }, { ...options, capabilities: { elicitation: {} } });
  client.setRequestHandler("elicitation/create", () => ({ action: "accept", content: {} }));

  const requestInit = { headers: { "X-API-Key": key } };
  await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit }));
  return client;
}

/** @param {Error & { status?: number, code?: number | string }} error */
function describe(error) {
  return String(error.status ?? error.code ?? error);
}

/**
 * @param {Client} client
 * @param {string} name
 */
function call(client, name) {
  return client.callTool({ name, arguments: {} }).then((result) => result.content[0].text, describe);
}

/**
 * @param {Client} client
 * @param {import("@modelcontextprotocol/client").SubscriptionFilter} filter
 */
function listen(client, filter) {
  return client.listen(filter).then(() => "listening", describe);
}

const report = {};
for (const revision of revisions) {
  const client = await connect(revision);
  const { tools } = await client.listTools();
  const outcomes = {
    negotiated: client.getNegotiatedProtocolVersion(),
    tools: tools.map((tool) => tool.name).join(" "),
    delete: await call(client, "delete"),
    resources: await client.request({ method: "resources/list" }).then(() => "listed", describe),
    search: await call(client, "search"), // the session outlasts the refusals
  };

  if (revision === current) {
    outcomes.read = await call(client, "read");
    outcomes.watchTools = await listen(client, { toolsListChanged: true });
    outcomes.watchResource = await listen(client, { resourceSubscriptions: ["file:///secret"] });
  }

  report[revision] = outcomes;
  await client.close();
}
console.log(JSON.stringify(report));

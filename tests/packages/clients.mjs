// The SDKs of OpenAI, Anthropic and MCP as clients of the gateway. TestSDKClients in the parent directory runs this file.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";

import Anthropic from "@anthropic-ai/sdk";
import { UnauthorizedError } from "@modelcontextprotocol/sdk/client/auth.js";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import OpenAI from "openai";

const { GATEWAY, ALICE_KEY, BOB_KEY, SPENT_KEY, MCP_PORT, CLIENT_ID, CLIENT_SECRET } = process.env;
const openai = (apiKey = ALICE_KEY, path = "/v1") => new OpenAI({ baseURL: GATEWAY + path, apiKey });
const anthropic = (apiKey = ALICE_KEY) => new Anthropic({ baseURL: GATEWAY, apiKey });
const mock = (options) => ({ headers: { "X-Mock": options } });

const messages = [{ role: "user", content: "a confidential prompt" }];
const chat = { model: "gpt", messages, tools: [{ type: "function", function: { name: "look" } }] };
const message = { model: "claude", max_tokens: 100, messages, tools: [{ name: "look", input_schema: { type: "object" } }] };
const text = "word word word ";

test("OpenAI", async () => {
  const client = openai();
  const whole = await client.chat.completions.create(chat);
  const streamed = await client.chat.completions.stream(chat).finalChatCompletion();
  for (const { choices } of [whole, streamed]) {
    assert.equal(choices[0].message.content, text);
    assert.equal(choices[0].message.tool_calls[0].function.name, "look");
  }
  assert.ok(whole.usage.prompt_tokens_details.cached_tokens > 0);

  for (const include_usage of [false, true]) {
    let extra = 0;
    for await (const chunk of await client.chat.completions.create({ ...chat, stream: true, stream_options: { include_usage } })) {
      extra += chunk.choices.length === 0;
    }
    assert.equal(extra, Number(include_usage));
  }

  const response = { model: "gpt", input: "a confidential prompt" };
  assert.equal((await client.responses.create(response)).output_text, text);
  assert.equal((await client.responses.stream(response).finalResponse()).output[0].content[0].text, text);
  const { data } = await client.embeddings.create({ ...response, encoding_format: "float" });
  assert.equal(data[0].embedding.length, 3);
});

test("Anthropic", async () => {
  const client = anthropic();
  for (const { content, usage } of [await client.messages.create(message), await client.messages.stream(message).finalMessage()]) {
    assert.equal(content[0].text, text);
    assert.equal(content[1].input.usage.input_tokens, 1);
    assert.ok(usage.cache_read_input_tokens > 0);
  }
  assert.ok((await client.messages.countTokens({ model: "claude", messages })).input_tokens > 0);
});

test("an abort in mid-stream", async () => {
  for await (const chunk of await openai(BOB_KEY).chat.completions.create({ ...chat, stream: true }, mock("hang"))) {
    if (chunk.choices[0].delta.content) break;
  }
  for await (const event of await anthropic(BOB_KEY).messages.create({ ...message, stream: true }, mock("hang"))) {
    if (event.type === "content_block_delta") break;
  }
});

test("a 429 with failover", async () => {
  const options = { ...mock("status=429&only=openai"), maxRetries: 0 };
  const { model } = await openai(ALICE_KEY, "/aliases").chat.completions.stream({ ...chat, model: "fast" }, options).finalChatCompletion();
  assert.equal(model, "qwen");
});

test("rejections", async () => {
  await assert.rejects(openai("unknown").chat.completions.create(chat), { status: 401, message: /no valid credentials/ });
  await assert.rejects(anthropic().messages.create({ ...message, model: "" }), { status: 400, message: /model is required/ });
  await assert.rejects(openai(ALICE_KEY, "/aliases").chat.completions.create(chat), { code: "model_not_found", message: /Use one of: fast/ });
});

test("a spent budget fails without a retry", async () => {
  let requests = 0;
  const options = { fetch: (...args) => (requests++, fetch(...args)) };
  await openai(SPENT_KEY).chat.completions.create({ ...chat, model: "spent" });
  const spent = { status: 429, message: /the budget of 1 tokens in this month is used up; try again at \d{4}-\d\d-01T00:00:00Z/ };
  await assert.rejects(openai(SPENT_KEY).withOptions(options).chat.completions.create(chat), { ...spent, code: "insufficient_quota" });
  await assert.rejects(anthropic(SPENT_KEY).withOptions(options).messages.create(message), spent);
  assert.equal(requests, 2);
});

test("an MCP client finds the issuer, logs in and calls a tool", async (t) => {
  const upstream = createServer(async (req, res) => {
    const server = new McpServer({ name: "tools", version: "1" });
    server.registerTool("whoami", {}, () => ({ content: [{ type: "text", text: req.headers["x-user"] }] }));
    const transport = new StreamableHTTPServerTransport({ sessionIdGenerator: undefined });
    await server.connect(transport);
    await transport.handleRequest(req, res);
  });
  await new Promise((listening) => upstream.listen(Number(MCP_PORT), "127.0.0.1", listening));
  t.after(() => upstream.close().closeAllConnections());

  const saved = {};
  const authProvider = {
    redirectUrl: "http://127.0.0.1/callback",
    clientMetadata: { redirect_uris: ["http://127.0.0.1/callback"] },
    clientInformation: () => ({ client_id: CLIENT_ID, client_secret: CLIENT_SECRET }),
    tokens: () => saved.tokens,
    saveTokens: (tokens) => void (saved.tokens = tokens),
    codeVerifier: () => saved.verifier,
    saveCodeVerifier: (verifier) => void (saved.verifier = verifier),
    redirectToAuthorization: (url) => void (saved.login = url),
  };
  const transport = () => new StreamableHTTPClientTransport(new URL(`${GATEWAY}/mcp`), { authProvider });
  const first = transport();
  await assert.rejects(new Client({ name: "test", version: "1" }).connect(first), UnauthorizedError);
  assert.equal(saved.login.searchParams.get("resource"), `${GATEWAY}/mcp`);
  assert.equal(saved.login.searchParams.get("scope"), "tools");
  const redirect = await fetch(saved.login, { redirect: "manual" });
  await first.finishAuth(new URL(redirect.headers.get("Location")).searchParams.get("code"));

  const client = new Client({ name: "test", version: "1" });
  await client.connect(transport());
  t.after(() => client.close());
  assert.deepEqual((await client.callTool({ name: "whoami" })).content, [{ type: "text", text: "ada" }]);
});

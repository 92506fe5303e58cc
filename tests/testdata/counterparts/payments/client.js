// Makes calls with the SDKs of Stripe, OpenAI and Anthropic, which retry as they do by default. It prints, for each SDK,
// the ID in the result of each call, or "threw" and the message.
// Usage: node client.js URL CALLS, where CALLS is a JSON list of { resource, key, amount }. The SDK's name ends each key.
import Anthropic from "@anthropic-ai/sdk";
import OpenAI from "openai";
import Stripe from "stripe";

/** @typedef {{ resource: string, key: string, amount: number }} Call */

const url = new URL(process.argv[2]);
/** @type {Call[]} */
const calls = JSON.parse(process.argv[3]);

const stripe = new Stripe("sk_test_example", { host: url.hostname, port: url.port, protocol: "http" });
const options = { apiKey: "example", baseURL: url.origin };

/** @param {OpenAI | Anthropic} client */
function postWith(client) {
  return (/** @type {Call} */ { resource, key, amount }) =>
    client.post(`/v1/${resource}`, { body: { amount }, headers: { "Idempotency-Key": key } });
}

/** @type {Record<string, (call: Call) => Promise<{ id?: string }>>} */
const sdks = {
  stripe: ({ resource, key, amount }) => stripe[resource].create({ amount }, { idempotencyKey: key }),
  openai: postWith(new OpenAI(options)),
  anthropic: postWith(new Anthropic(options)),
};

/** @param {string} name */
async function callInOrder(name) {
  const outcomes = [];
  for (const call of calls) {
    try {
      const result = await sdks[name]({ ...call, key: `${call.key} ${name}` });
      outcomes.push(String(result.id));
    } catch (error) {
      outcomes.push(`threw ${error.message}`);
    }
  }
  return [name, outcomes];
}

const report = Object.fromEntries(await Promise.all(Object.keys(sdks).map(callInOrder)));

// The connections of retried calls would keep the process alive until they time out.
process.stdout.write(JSON.stringify(report), () => process.exit());

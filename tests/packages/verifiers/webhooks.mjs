import { createHmac } from "node:crypto";
import Anthropic from "@anthropic-ai/sdk";
import OpenAI from "openai";
import { Resend } from "resend";
import Stripe from "stripe";

const sent = JSON.stringify({ id: "evt_1" });
const whsec = (key) => "whsec_" + btoa(key);

export function checks() {
  const all = {}, secret = whsec("the key");
  const variants = { good: {}, altered: { payload: sent + " " }, old: { age: 3600 }, "another key": { key: "other" }, unsigned: { length: 0 } };
  for (const [name, { payload = sent, age = 0, key = "the key", length }] of Object.entries(variants)) {
    const timestamp = String(Math.floor(Date.now() / 1000) - age);
    const signature = "v1," + createHmac("sha256", key).update(`1.${timestamp}.${sent}`).digest("base64").slice(0, length);
    const headers = { "webhook-id": "1", "webhook-timestamp": timestamp, "webhook-signature": signature };
    const hex = createHmac("sha256", whsec(key)).update(`${timestamp}.${sent}`).digest("hex").slice(0, length);
    all[`stripe ${name}`] = () => new Stripe("k").webhooks.constructEventAsync(payload, `t=${timestamp},v1=${hex}`, secret);
    all[`openai ${name}`] = () => new OpenAI({ apiKey: "k" }).webhooks.unwrap(payload, headers, secret);
    all[`anthropic ${name}`] = () => new Anthropic({ apiKey: "k" }).beta.webhooks.unwrap(payload, { headers, key: secret });
    all[`resend ${name}`] = () => new Resend("k").webhooks.verify({ payload, headers: { id: "1", timestamp, signature }, webhookSecret: secret });
  }
  return all;
}

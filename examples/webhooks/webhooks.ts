import { hmac, randomUUID } from "dgate/crypto";
import { getSecret } from "dgate/secret";
import {
  addDocument,
  changeDocuments,
  type Document,
  deleteDocument,
  getLatestDocument,
  listDocuments,
} from "dgate/state";

type Receiver = Document<{ url: string }>;
type Message = { id: string; body: string; failures: number; due: number };

const second = 1000;
const hour = 3600 * second;

// The ids sort each receiver's messages by the time at which they are due.
function outboxEntry(receiver: string, data: Message, expiresAt?: Date | string) {
  return { collection: "outbox", id: `${receiver}/${data.due}/${data.id}`, data, expiresAt };
}

export const requestHandler: DGate.RequestHandler = async (ctx) => {
  const receiver = await getLatestDocument(ctx.pathParam("receiver"), "receivers");
  if (!receiver) return Response.json({ error: "no such receiver" }, { status: 404 });

  const body = await ctx.request().text();
  const message = { id: `msg_${randomUUID()}`, body, failures: 0, due: Date.now() };
  await addDocument(outboxEntry(receiver.id, message, new Date(Date.now() + 72 * hour)));
  return Response.json({ id: message.id }, { status: 202 });
};

export const scheduled: DGate.Scheduled = async () => {
  const results: PromiseSettledResult<void>[] = [];
  let after: string | undefined;
  do {
    // A job may have 1000 calls open at once.
    const receivers = await listDocuments({ collection: "receivers", after, limit: 1000 });
    // With Promise.all, one receiver's error would cancel the deliveries to the others.
    results.push(...(await Promise.allSettled(receivers.map(deliver))));
    after = receivers.at(-1)?.id;
  } while (after);

  for (const result of results) {
    if (result.status === "rejected") throw result.reason;
  }
};

// Sends the messages that are due, and leaves the rest of a backlog to the next run.
async function deliver(receiver: Receiver) {
  const deadline = Date.now() + 5 * second;
  while (Date.now() < deadline) {
    const [entry] = await listDocuments<Message>({ collection: "outbox", prefix: `${receiver.id}/`, limit: 1 });
    if (!entry || entry.data.due > Date.now()) return;

    const key = { collection: "outbox", id: entry.id };
    const result = await send(receiver, entry.data).catch(String);
    const responded = result instanceof Response;
    if (responded && result.ok) {
      await deleteDocument(key);
      continue;
    }

    const { host } = new URL(receiver.data.url);
    console.warn(`webhook ${entry.data.id} to ${receiver.id} at ${host}: ${responded ? result.status : result}`);

    const delay = Math.min(5 * second * 2 ** entry.data.failures, hour);
    const data = { ...entry.data, failures: entry.data.failures + 1, due: Date.now() + delay };
    if (responded || data.failures >= 5) {
      // It may reject or hang on only this message, so let the others pass.
      await changeDocuments([{ ...key, delete: true }, outboxEntry(receiver.id, data, entry.expiresAt)]);
    } else {
      // It seems to be down. The message stays first, so the others wait too.
      await addDocument({ ...key, data, expiresAt: entry.expiresAt });
    }
  }
}

async function send(receiver: Receiver, { id, body }: Message) {
  const secret = getSecret(`webhook-${receiver.id}`);
  if (!secret) throw new Error(`the secret webhook-${receiver.id} is missing`);

  const key = Buffer.from(secret.replace(/^whsec_/, ""), "base64");
  const timestamp = String(Math.floor(Date.now() / second));
  const signature = hmac("sha256", key, `${id}.${timestamp}.${body}`, "base64");
  const response = await fetch(receiver.data.url, {
    method: "POST",
    headers: {
      "Content-Type": "application/json",
      "Webhook-Id": id,
      "Webhook-Timestamp": timestamp,
      "Webhook-Signature": `v1,${signature}`,
    },
    body,
    redirect: "manual",
    timeout: "5s",
  });
  await response.body?.cancel();
  return response;
}

import { randomBytes, sha256 } from "dgate/crypto";
import { take } from "dgate/limit";
import type { Account, Quota } from "./account";
import { type Consumer, create, find, get, remove, type StoredKey } from "./admin";
import { labelOf, maxLabelLength, tagsOf } from "./label";

const firstPlan = "free";
const maxKeys = 5;

/** Each change takes a place in the gateway's history. Revoking needs no limit, because it needs a key. */
const maxNewKeysPerDay = 20;

/** What support knows about a customer. Anyone can choose a user name that looks like another's address. */
interface Profile {
  email?: string;
  username?: string;
}

export const requestHandler: DGate.RequestHandler = async (ctx) => {
  const request = ctx.request();
  const { iss, sub, email, email_verified, preferred_username } = ctx.claims ?? {};
  if (!iss || !sub) return refuse(401, "Please log in.");

  // Browsers also send the session cookie with requests from sibling domains.
  const origin = request.headers.get("Origin")?.replace(/^https?:\/\//, "");
  if (request.method !== "GET" && origin !== new URL(request.url).host) {
    return refuse(403, "This request did not come from the portal.");
  }

  // Only the login selects the consumer. It is hashed because a subject such as "auth0|123" is not a valid name.
  const name = `c-${sha256(JSON.stringify([iss, sub]), "hex").slice(0, 32)}`;
  const person = String(email ?? preferred_username ?? sub);
  const verified = String(email_verified) === "true"; // some providers send a string
  const profile = verified
    ? { email: text(email), username: text(preferred_username) }
    : { username: text(preferred_username ?? email) };
  const customer = () => signUp(ctx.namespace()!.name, name, profile);

  try {
    switch (`${request.method} ${request.path}`) {
      case "GET /account/login":
        return new Response(null, { status: 303, headers: { Location: "/portal/" } });
      case "GET /account":
        return reply(200, await account(await customer(), person));
      case "POST /account/keys":
        return await issue(await customer(), await request.json().catch(() => null));
      case "DELETE /account/keys":
        return await revoke(await customer(), request.query.get("name"), Number(request.query.get("version")));
      default:
        return refuse(404, "There is no such page.");
    }
  } catch (error) {
    console.error(`portal: ${error}`);
    return refuse(503, "Your account is unavailable right now. Please try again in a moment.");
  }
};

const reply = (status: number, body: object) =>
  Response.json(body, { status, headers: { "Cache-Control": "no-store" } });

const refuse = (status: number, problem: string) => reply(status, { problem });

const text = (claim: unknown) => (typeof claim === "string" ? claim : undefined);

/** Returns the consumer, and creates it on the first visit. */
async function signUp(namespace: string, name: string, profile: Profile): Promise<Consumer> {
  const path = `api/v1/consumer/${namespace}/${name}`;
  const known = await find<Consumer>(path);
  if (known) return known;
  await create(path, { plan: firstPlan, data: profile });
  return get<Consumer>(path);
}

function keysOf({ namespace, name }: Consumer): Promise<StoredKey[]> {
  return get<StoredKey[]>(`api/v1/key?namespace=${namespace}&consumer=${name}`);
}

async function account(consumer: Consumer, person: string): Promise<Account> {
  const { namespace, name, plan, suspended = false } = consumer;
  const [keys, usage, uses] = await Promise.all([
    keysOf(consumer),
    get<(Quota & { name?: string })[]>(`api/v1/consumer/${namespace}/${name}/usage?partial=true`),
    get<{ keys: { name: string; lastUsed?: string }[] }>(`stats/keys?namespace=${namespace}&consumer=${name}`),
  ]);
  return {
    person,
    consumer: name,
    plan,
    suspended,
    maxKeys,
    keys: keys.map((key) => ({
      name: key.name,
      version: key.version,
      label: labelOf(key.tags) || key.name,
      createdAt: key.createdAt,
      expiresAt: key.expiresAt,
      lastUsed: uses.keys.find((use) => use.name === key.name)?.lastUsed,
    })),
    quotas: usage
      .filter((quota) => quota.name)
      .map(({ window, count, limit, used, reset }) => ({ window, count, limit, used, reset })),
  };
}

async function issue(consumer: Consumer, body: { label?: unknown } | null): Promise<Response> {
  if (consumer.suspended) return refuse(403, "Your account is suspended.");
  const label = typeof body?.label === "string" ? body.label.trim() : "";
  if (!label) return refuse(400, "A key needs a name.");
  if ([...label].length > maxLabelLength) return refuse(400, "Please choose a shorter name.");

  // A customer has only maxKeys possible key names, so the limit also holds for concurrent requests on several nodes.
  const taken = (await keysOf(consumer)).map((key) => key.name);
  const names = Array.from({ length: maxKeys }, (_, i) => `${consumer.name}-${i + 1}`);
  const free = taken.length < maxKeys ? names.filter((name) => !taken.includes(name)) : [];
  if (free.length > 0 && !take(`new keys of ${consumer.name}`, maxNewKeysPerDay, "24h").allowed) {
    return refuse(429, `You can create ${maxNewKeysPerDay} keys a day. Please try again tomorrow.`);
  }

  const value = `key_${sha256(randomBytes(32), "base64rawurl")}`;
  const key = { consumer: consumer.name, hash: sha256(value, "hex"), tags: tagsOf(label) };
  for (const name of free) {
    if (await create(`api/v1/key/${consumer.namespace}/${name}`, key)) return reply(201, { value });
  }
  return refuse(409, `You can have ${maxKeys} keys. Revoke one first.`);
}

/** Names are reused, so the version keeps an outdated page from revoking a newer key. */
async function revoke(consumer: Consumer, name: string | null, version: number): Promise<Response> {
  const key = (await keysOf(consumer)).find((key) => key.name === name && key.version === version);
  if (key && (await remove(`api/v1/key/${consumer.namespace}/${key.name}`, version))) return reply(200, {});
  return refuse(404, "This key has been changed or revoked in the meantime.");
}

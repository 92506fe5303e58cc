import { service } from "dgate";

export interface Consumer {
  name: string;
  namespace: string;
  plan?: string;
  suspended?: boolean;
}

export interface StoredKey {
  name: string;
  consumer: string;
  version: number;
  createdAt: string;
  expiresAt?: string;
  tags?: string[];
}

/** Calls the admin API. Returns null for a status in `expected`, and throws for any other failure. */
async function send(path: string, init: RequestInit, expected: number[]): Promise<Response | null> {
  const response = await service("admin").fetch(`/dgate/${path}`, init);
  if (response.ok) return response;
  const problem = await response.text();
  if (expected.includes(response.status)) return null;
  throw new Error(`${path}: ${response.status} ${problem}`);
}

export async function find<T>(path: string): Promise<T | null> {
  const response = await send(path, {}, [404]);
  return response && ((await response.json()) as { data: T }).data;
}

export async function get<T>(path: string): Promise<T> {
  const data = await find<T>(path);
  if (!data) throw new Error(`${path}: not found`);
  return data;
}

/** Stores a resource, or returns false if it exists. Replacing a consumer would reset its plan and suspension. */
export async function create(path: string, resource: object): Promise<boolean> {
  const init = { method: "PUT", headers: { "If-None-Match": "*" }, body: JSON.stringify(resource) };
  return (await send(path, init, [412])) !== null;
}

/** Deletes a resource, or returns false if it no longer has this version. */
export async function remove(path: string, version: number): Promise<boolean> {
  return (await send(path, { method: "DELETE", headers: { "If-Match": `"${version}"` } }, [404, 412])) !== null;
}

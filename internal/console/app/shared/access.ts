import { ApiError, data } from "./api.ts";
import { type Kind, kinds } from "./registry.ts";
import { scope } from "./scope.ts";

/** The identity and permissions of the console's user. */
export interface Access {
  author: string;
  /** The email address or user name from single sign-on. */
  person?: string;
  /** The path that ends such a login. */
  logout?: string;
  role: "read" | "write" | "admin";
  namespaces: string[];
}

let access: Access = { author: "", role: "read", namespaces: [] };

/**
 * Loads the permissions of the user, or of a new token. A server without roles responds with 404, and lets everybody do
 * everything.
 */
export async function loadAccess(token?: string): Promise<Access> {
  access = await data<Access>("access", { token }).catch((error: ApiError) => {
    if (error.status !== 404) throw error;
    return { author: "", role: "admin", namespaces: ["*"] };
  });
  return access;
}

/** Whether the user may change resources in a namespace, or in some namespace if none is given. */
export function mayWrite(namespace?: string): boolean {
  if (access.role === "read") return false;
  return namespace === undefined || isEverywhere() || access.namespaces.includes(namespace);
}

/** Like `mayWrite`, for one kind. Domains and namespaces need access to all namespaces. */
export function mayWriteKind(kind: string, namespace?: string): boolean {
  return mayWrite(kind === "domain" || kind === "namespace" ? "*" : namespace);
}

/** Whether the user's access covers all namespaces, which the page of the cluster requires. */
export function isEverywhere(): boolean {
  return access.namespaces.includes("*");
}

/** The kinds that have a list of their own; documents are shown with their collection. Only admins see tokens. */
export function listed(): Kind[] {
  return kinds.filter((kind) => kind.keys.length < 3 && (kind.name !== "token" || access.role === "admin"));
}

/** The namespace that new resources get. */
export function home(): string {
  if (scope()) return scope();
  const hasDefault = isEverywhere() || access.namespaces.includes("default");
  return hasDefault ? "default" : access.namespaces[0]!;
}

import { probe } from "./connection.ts";
import { parse } from "./json.ts";

/** A validation error in one field, as the server reports it. */
export interface FieldError {
  field: string;
  problem: string;
  value?: string;
}

/** A failed request to the admin API. The status is 0 if the server did not respond. */
export class ApiError extends Error {
  readonly status: number;
  readonly code: string;
  readonly fields: FieldError[];
  /** The path that ends a single sign-on session that gives no access. */
  logout?: string;

  constructor(status: number, text: string, code = "", fields: FieldError[] = [], cause?: string) {
    super(text, { cause });
    this.status = status;
    this.code = code;
    this.fields = fields;
  }

  /** Whether the server may have carried out the request nevertheless. */
  get inconclusive(): boolean {
    return this.status === 0 || this.status >= 500;
  }

  /** Whether the same request may succeed later. After a 401, the user may log in from another tab. */
  get temporary(): boolean {
    return [0, 401, 429].includes(this.status) || this.status >= 500;
  }
}

export interface Options {
  method?: string;
  body?: unknown;
  signal?: AbortSignal;
  /** A token to try in place of the tab's. If it is refused, the request fails without a prompt. */
  token?: string;
}

const tokenKey = "dgate-token";
let pendingPrompt: Promise<void> | undefined;
let askForToken: (refused: boolean) => Promise<void> = () => Promise.reject(new Error("cannot prompt for a token"));
let sessionEnded = false;
let sessionBack = () => {};

/** Sets the function that prompts the user for a token when the server requires one. */
export function onTokenWanted(ask: typeof askForToken) {
  askForToken = ask;
}

/** Sets the function to call when there is a single sign-on session again, after one has ended. */
export function onSessionBack(listener: () => void) {
  sessionBack = listener;
}

/** Sends a request to the admin API. If the server requires a token, it prompts for one and tries again. */
export async function request(path: string, options: Options = {}): Promise<Response> {
  for (;;) {
    const token = options.token ?? sessionStorage.getItem(tokenKey);
    const headers: Record<string, string> = { "X-DGate-Source": "console" };
    // The editor compares the values in its form itself.
    if (!path.startsWith(api("apply"))) headers["X-DGate-Show-Values"] = "true";
    if (token) headers.Authorization = "Bearer " + token;
    if (options.body !== undefined) headers["Content-Type"] = "application/json";

    const response = await fetch(new URL(path, location.origin + location.pathname), {
      method: options.method ?? "GET",
      headers,
      body: options.body === undefined ? null : JSON.stringify(options.body),
      signal: options.signal ?? null,
      cache: "no-store",
    }).catch(throwUnreachable);

    // The next user may lack the rights for this request.
    if (sessionEnded && (response.ok || response.status === 403)) {
      sessionEnded = false;
      sessionBack();
    }
    if (response.ok) return response;

    if (response.status >= 500) void probe();
    const wantsToken = response.status === 401 && response.headers.get("WWW-Authenticate")?.startsWith("Bearer");
    if (!wantsToken || options.token !== undefined) throw await errorOf(response);
    // Another request may have obtained a new token in the meantime.
    if (sessionStorage.getItem(tokenKey) === token) await renewToken(token !== null);
  }
}

function throwUnreachable(error: Error): never {
  if (error.name === "AbortError") throw error;
  void probe();
  throw new ApiError(0, "The server is not responding.");
}

/** Asks for a token once, however many requests need it. */
function renewToken(refused: boolean): Promise<void> {
  pendingPrompt ??= askForToken(refused).finally(() => {
    pendingPrompt = undefined;
  });
  return pendingPrompt;
}

async function errorOf(response: Response): Promise<ApiError> {
  const text = await response.text().catch(throwUnreachable);
  // A login in front of the admin API, such as dgate_oidc, sends only a page load to its provider.
  if (response.status === 401 && !text) {
    sessionEnded = true;
    return new ApiError(401, "Your session has ended. Reload the page to log in, or log in from another tab.");
  }

  try {
    const body = JSON.parse(text);
    const error = new ApiError(response.status, body.error ?? text, body.code, body.fields, body.cause);
    error.logout = body.logout;
    return error;
  } catch {
    return new ApiError(response.status, text || `${response.status} ${response.statusText}`);
  }
}

/** Sends a request, and returns the member `data` of the response. */
export async function data<T>(path: string, options?: Options): Promise<T> {
  const response = await request(path, options);
  const body = await response.json();
  return body.data as T;
}

/** Like `data`, for responses with users' JSON, whose numbers must not be rounded. */
export async function exactData<T>(path: string): Promise<T> {
  return (await exactBody<T>(path)).data;
}

async function exactBody<T>(path: string, options?: Options) {
  const response = await request(path, options);
  const text = await response.text().catch(throwUnreachable);
  return parse(text) as { data: T } & Warned;
}

/** A warning. `rule` is missing in the status of a domain. */
export interface Finding {
  rule?: string;
  message: string;
}

/** The fields of a response that has warnings. */
export interface Warned {
  findings?: Finding[];
  warnings?: string[] | null;
}

/** The warnings of a response. The status of a domain has only messages. */
export function findingsOf({ findings, warnings }: Warned): Finding[] {
  return findings ?? warnings?.map((message) => ({ message })) ?? [];
}

/** The `data` of the response to a change, together with its warnings. */
export async function withWarnings<T>(path: string, options: Options): Promise<T & { warnings: Finding[] }> {
  const body = await exactBody<T>(path, options);
  return { ...body.data, warnings: findingsOf(body) };
}

/** The path of an endpoint below `api/v1`. */
export function api(...segments: string[]): string {
  return ["api", "v1", ...segments.map(encodeURIComponent)].join("/");
}

/** Uses a token until the tab is closed. */
export function keepToken(token: string) {
  sessionStorage.setItem(tokenKey, token);
}

/** Forgets this tab's token, ends a single sign-on session at its logout path if there is one, and leaves the page. */
export function endLogin(logoutPath?: string) {
  sessionStorage.removeItem(tokenKey);
  if (logoutPath) location.assign(logoutPath);
  else location.reload();
}

export function hasToken(): boolean {
  return sessionStorage.getItem(tokenKey) !== null;
}

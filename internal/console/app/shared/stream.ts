import { request } from "./api.ts";
import { Bounded } from "./bounded.ts";
import { Series, SeriesMap } from "./stats.ts";

/** An event of the tail stream: a completed request, or a line that a module logged. */
export interface Seen {
  time: string;
  /** The ID of the request, also for a line that one of its hooks logged. */
  id?: string;
  node?: string;
  /** Only a cluster of several nodes reports it. */
  nodeName?: string;
  namespace?: string;
  route?: string;
  module?: string;
  method?: string;
  host?: string;
  path?: string;
  status?: number;
  /** `success`, or whose fault it was. */
  outcome?: string;
  took?: number;
  steps?: { name: string; took: number }[];
  service?: string;
  upstream?: string;
  /** The URL that gave no response or a 5xx, also if a retry then succeeded. */
  failedUpstream?: string;
  consumer?: string;
  user?: string;
  client?: string;
  canary?: string;
  websocket?: { clientMessages: number; upstreamMessages: number; dropped: number; closeCode: number };
  usage?: { model: string; input: number; cached: number; output: number; estimated?: boolean };
  policy?: string;
  reason?: string;
  level?: string;
  message?: string;
}

/** Milliseconds for which a hidden page keeps streaming. It then stops, because streaming is work for the gateway. */
const hiddenTimeout = 60_000;

/** The latest requests and log lines, shared by all views. */
export const requests = new Bounded<Seen>(5000);
export const lines = new Bounded<Seen>(2000);
const total = new Series();
const namespaces = new SeriesMap(200);
export const routes = new SeriesMap(200);
export const services = new SeriesMap(200);
/** How many requests could not be shown, because there were too many at once. */
export let missed = 0;
/** Why the stream is down, or empty while it is connected. */
export let problem = "Connecting …";
/** The second in which the console was opened, and its statistics begin. */
export const begun = now();

const listeners = new Set<(added: Seen[]) => void>();
let connection: AbortController | undefined;
let stopTimer = 0;

/** Calls a listener with the new requests of each batch. The result unsubscribes. */
export function listen(listener: (added: Seen[]) => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** The requests of a namespace, or of all if it is empty. */
export function totalOf(namespace: string): Series {
  return namespace ? namespaces.get(namespace) : total;
}

/** The current second since the epoch. */
export function now(): number {
  return Math.floor(Date.now() / 1000);
}

/** Starts streaming, and keeps it up while the page is visible. */
export function watch() {
  document.addEventListener("visibilitychange", () => {
    clearTimeout(stopTimer);
    if (document.hidden) stopTimer = setTimeout(stop, hiddenTimeout);
    else start();
  });
  start();
}

function start() {
  if (connection) return;
  connection = new AbortController();
  void run(connection.signal);
}

function stop() {
  connection?.abort();
  connection = undefined;
}

/** Reads the stream, and reconnects a second after each failure. */
async function run(signal: AbortSignal) {
  while (!signal.aborted) {
    await read(signal).catch((error: Error) => {
      problem = error.message;
    });
    if (signal.aborted) return;
    notifyListeners([]);
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }
}

async function read(signal: AbortSignal) {
  const response = await request("tail", { signal });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  problem = "";
  let partialLine = "";

  for (;;) {
    const { done, value } = await reader.read();
    if (done) throw new Error("The server closed the connection.");
    const batches = (partialLine + value).split("\n");
    partialLine = batches.pop()!;
    for (const text of batches) if (text) addBatch(JSON.parse(text));
  }
}

function addBatch(batch: { events?: Seen[]; missed?: number }) {
  const second = now();
  const added: Seen[] = [];

  for (const event of batch.events ?? []) {
    // Only log lines have no status.
    if (event.status === undefined) {
      lines.add(event);
      continue;
    }

    added.push(event);
    requests.add(event);
    count(event, second);
  }

  missed += batch.missed ?? 0;
  notifyListeners(added);
}

function count(event: Seen, second: number) {
  const failed = event.status! >= 400;
  const series = [total];
  if (event.namespace) series.push(namespaces.get(event.namespace));
  if (event.route) series.push(routes.get(`${event.namespace}/${event.route}`));
  for (const s of series) s.add(second, event.took ?? 0, failed);

  // A service is not to blame for a hook's error, but it is for an attempt that a retry has hidden.
  const attemptFailed = !!event.failedUpstream || (failed && event.outcome === "client");
  if (event.service && (event.upstream || event.failedUpstream))
    services.get(`${event.namespace}/${event.service}`).add(second, event.took ?? 0, attemptFailed);
}

function notifyListeners(added: Seen[]) {
  for (const listener of listeners) listener(added);
}

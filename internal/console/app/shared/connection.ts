/** Milliseconds between probes, while the server responds and while it does not. */
const interval = { up: 5000, down: 1000 };
/** A server that takes longer than this to respond to a probe counts as lost. */
const timeout = 10_000;

const listeners = new Set<(connected: boolean) => void>();
let connected = true;
let probing = false;
let timer = 0;

/** Calls a listener when the server is lost and when it returns. The result unsubscribes. */
export function onConnection(listener: (connected: boolean) => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Calls a listener when the server returns. The result unsubscribes. */
export function onReconnect(listener: () => void): () => void {
  return onConnection((up) => up && listener());
}

/** Checks now, and from then on, whether the server responds. A proxy in front of a dead one responds with 5xx. */
export async function probe() {
  if (probing) return;

  probing = true;
  clearTimeout(timer);

  const up = await fetch(new URL("healthz", location.origin + location.pathname), {
    cache: "no-store",
    signal: AbortSignal.timeout(timeout),
  }).then(
    (response) => response.status < 500,
    () => false,
  );

  probing = false;
  timer = setTimeout(probe, up ? interval.up : interval.down);

  if (up === connected) return;
  connected = up;
  for (const listener of listeners) listener(up);
}

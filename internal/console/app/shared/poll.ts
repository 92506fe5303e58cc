/** Calls `run` at intervals while the tab is visible, until the signal aborts. A failed call is simply repeated. */
export function poll(interval: number, signal: AbortSignal, run: () => Promise<unknown>) {
  setTimeout(async () => {
    if (signal.aborted) return;
    if (!document.hidden) await run().catch(() => undefined); // the shell shows a lost connection
    poll(interval, signal, run);
  }, interval);
}

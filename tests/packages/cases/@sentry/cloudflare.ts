import * as Sentry from "@sentry/cloudflare";

const dsn = process.env.MOCKS!.replace("//", "//key@") + "/sentry/1";

const worker = Sentry.withSentry(() => ({ dsn, sendClientReports: false }), {
  async fetch(request: Request) {
    Sentry.setTag("path", new URL(request.url).pathname);
    await new Promise((done) => setTimeout(done));
    throw new Error("failed at " + new URL(request.url).pathname);
  },
} as any);

// Two requests overlap: each event must have the tag of its own.
export const test = async () => {
  const background: Promise<unknown>[] = [];
  await Promise.allSettled(["/a", "/b"].map((path) =>
    worker.fetch(new Request(process.env.MOCKS + path), {}, { waitUntil: (p: Promise<unknown>) => background.push(p), passThroughOnException() {} })));
  while (background.length) await background.pop();
  const received = await (await fetch(process.env.MOCKS + "/received/sentry")).json();
  const events = received.flatMap((r: any) => r.body.split("\n").filter(Boolean).map((line: string) => JSON.parse(line))).filter((item: any) => item.exception);
  return [events.map((e: any) => [e.tags.path, e.exception.values[0].value]).sort(), [["/a", "failed at /a"], ["/b", "failed at /b"]]];
};

// A payment API with the timeout that its framework recommends. GET /count returns the charges by idempotency key.
// Usage: node server.js express|fastify|nest

const timeoutMs = 200;
const port = Number(process.env.PORT);

/** @type {Record<string, number>} */
const charges = {};
const shed = new Set();

/**
 * Executes a payment. The beginning of its key says how that goes.
 * @param {import("node:http").IncomingHttpHeaders} headers
 * @returns {Promise<{ status: number, headers: Record<string, string>, body: object }>}
 */
async function pay(headers) {
  const key = String(headers["idempotency-key"]);
  if (key.startsWith("busy") && !shed.has(key)) {
    shed.add(key);
    return { status: 503, headers: { "Retry-After": "0" }, body: { error: { message: "busy" } } };
  }

  charges[key] = (charges[key] ?? 0) + 1;
  if (key.startsWith("slow")) {
    await new Promise(() => {}); // the card has been charged, but the bank's confirmation never comes
  }
  return { status: 200, headers: {}, body: { id: "paid" } };
}

const frameworks = {
  async express() {
    const { default: express } = await import("express");
    const { default: timeout } = await import("connect-timeout");

    const app = express();
    app.get("/count", (_req, res) => res.json(charges));
    app.post("/v1/charges", timeout(timeoutMs), async (req, res) => {
      const result = await pay(req.headers);
      res.status(result.status).set(result.headers).json(result.body);
    });
    app.listen(port, "127.0.0.1");
  },

  async fastify() {
    const { default: fastify } = await import("fastify");

    const app = fastify();
    // The body stays unread, because Fastify takes its end for a client that has left, and stops the timeout.
    app.removeAllContentTypeParsers();
    app.addContentTypeParser("*", (_req, _body, done) => done(null));
    app.get("/count", async () => charges);
    app.post("/v1/charges", { handlerTimeout: timeoutMs }, async (req, reply) => {
      const result = await pay(req.headers);
      return reply.code(result.status).headers(result.headers).send(result.body);
    });
    await app.listen({ port, host: "127.0.0.1" });
  },

  async nest() {
    await import("reflect-metadata");
    const { Controller, Get, Module, Post, Req, RequestTimeoutException } = await import("@nestjs/common");
    const { NestFactory } = await import("@nestjs/core");
    const { throwError, timeout } = await import("rxjs");

    class Payments {
      count() {
        return charges;
      }

      /** @param {import("express").Request} req */
      async create(req) {
        const result = await pay(req.headers);
        req.res.status(result.status).set(result.headers);
        return result.body;
      }
    }
    class Application {}

    // JavaScript has no syntax for these decorators.
    const { prototype } = Payments;
    Get("count")(prototype, "count", Object.getOwnPropertyDescriptor(prototype, "count"));
    Post("v1/charges")(prototype, "create", Object.getOwnPropertyDescriptor(prototype, "create"));
    Req()(prototype, "create", 0);
    Controller()(Payments);
    Module({ controllers: [Payments] })(Application);

    const app = await NestFactory.create(Application, { logger: false });
    const fail = () => throwError(() => new RequestTimeoutException("too slow"));
    const limit = timeout({ first: timeoutMs, with: fail });
    app.useGlobalInterceptors({ intercept: (_context, next) => next.handle().pipe(limit) });
    await app.listen(port, "127.0.0.1");
  },
};

await frameworks[process.argv[2]]();

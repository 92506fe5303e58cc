// What must be an error: the compiler complains where one is missing. What need not be one is below.

export const requestHandler: DGate.RequestHandler = (ctx) => {
	// @ts-expect-error
	ctx.pathPram("x");
	// @ts-expect-error
	ctx.response().jsn({});
	// @ts-expect-error
	ctx.request().hedaers.get("x");
	// @ts-expect-error
	ctx.user = "ada"; // not declared in DGate.Properties
};

export const responseModifier: DGate.ResponseModifier = async (ctx, upstream) => {
	if (upstream.status !== 200) return;
	// @ts-expect-error
	ctx.request().url = "/other";
	if (upstream.ok) upstream.writeJson([await upstream.json(), await ctx.request().text(), ctx.request.url]);
};

export const use: DGate.Step[] = [
	{ cors: { origins: "https://shop.example", max_age: "1h" } },
	{ validate: { max_body: "64KiB" }, when: "method('POST')" },
	{ module: "audit", options: { level: "full" } },
	// @ts-expect-error
	{ cors: { orgins: "*" } },
	// @ts-expect-error
	{ ip: { allow: "10.0.0.0/8" }, cache: {} }, // two policies
	// @ts-expect-error
	{ cros: { origins: "*" } },
];

// A hook may return what the functions that answer return.
export const errorHandler: DGate.ErrorHandler = (ctx) => ctx.response().status(503).json({ later: true });
export const writesJson: DGate.ResponseModifier = (_, upstream) => upstream.writeJson({ ok: true });
export const writesBody: DGate.ResponseModifier = async (ctx) => ctx.upstream().writeBody("ok");
export const fetchUpstream: DGate.FetchUpstream = async (ctx) =>
	ctx.query().has("closed") ? ctx.response().send("closed\n") : "http://localhost:8081";

// An entry of llm can have a price, and its other members can still be read as strings.
const priced: DGate.Policies["llm"] = { models: { fast: [{ model: "small", price: { input: 1, output: 2 } }] } };
export const pricedModel: string | undefined = priced.models?.fast[0].model;

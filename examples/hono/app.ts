import { Hono } from "hono";
import { jwt, type JwtVariables, sign } from "hono/jwt";
import { validator } from "hono/validator";
import * as z from "zod";

type Env = { Bindings: { JWT_SECRET: string }; Variables: JwtVariables };

const Login = z.object({ name: z.string().min(1) });
const Order = z.object({ item: z.string().min(1), count: z.int().positive() });

/** Validates the JSON body, and responds with 400 and the errors if it is invalid. */
const json = <T>(schema: z.ZodType<T>) =>
  validator("json", (value, c) => {
    const result = schema.safeParse(value);
    if (result.success) return result.data;
    return c.json({ errors: result.error.issues.map((issue) => `${issue.path.join(".")}: ${issue.message}`) }, 400);
  });

const app = new Hono<Env>();

app.post("/login", json(Login), async (c) => {
  const { name } = c.req.valid("json");
  return c.text(await sign({ sub: name }, c.env.JWT_SECRET, "HS256"));
});

app.use("/orders", (c, next) => jwt({ secret: c.env.JWT_SECRET, alg: "HS256" })(c, next));

app.post("/orders", json(Order), (c) => {
  const order = c.req.valid("json");
  return c.json({ ...order, for: c.get("jwtPayload").sub }, 201);
});

export default app;

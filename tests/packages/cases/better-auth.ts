import { betterAuth } from "better-auth";
// Not "better-auth/adapters/memory": esbuild drops the initialization behind its `export *`.
import { memoryAdapter } from "@better-auth/memory-adapter";

const baseURL = process.env.MOCKS!;
const auth = betterAuth({
  baseURL,
  secret: "a secret of the test, with more than 32 characters",
  database: memoryAdapter({ user: [], session: [], account: [], verification: [] }),
  emailAndPassword: { enabled: true },
  telemetry: { enabled: false },
});

const post = (path: string, body: object) =>
  auth.handler(new Request(baseURL + "/api/auth" + path, { method: "POST", headers: { "Content-Type": "application/json", Origin: baseURL }, body: JSON.stringify(body) }));

export const test = async () => {
  const user = { name: "Ada", email: "ada@example.com", password: "correct horse" };
  const signedUp = await post("/sign-up/email", user);
  const wrong = await post("/sign-in/email", { ...user, password: "wrong horse" });
  const signedIn = await post("/sign-in/email", user);
  const cookie = signedIn.headers.getSetCookie().map((c) => c.split(";")[0]).join("; ");
  const session = await auth.api.getSession({ headers: new Headers({ cookie }) });
  return [[signedUp.status, wrong.status, signedIn.status, session?.user.email], [200, 401, 200, user.email]];
};

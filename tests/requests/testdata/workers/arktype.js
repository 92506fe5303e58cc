import { type } from "arktype";

const user = type({ name: "string", "age?": "number >= 0" });

export default { fetch: () => new Response(user({ name: "a", age: -1 }).summary) };

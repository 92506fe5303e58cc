import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { streamText } from "ai";

export default {
  async fetch(request) {
    const model = createOpenAICompatible({ name: "test", baseURL: new URL(request.url).searchParams.get("up") })("small");
    let tokens = 0;
    for await (const _ of streamText({ model, prompt: "count" }).textStream) tokens++;
    return new Response(`${tokens} tokens`);
  },
};

import { LRUCache } from "lru-cache";

const cache = new LRUCache({ max: 10, ttl: 50 });
let stored = false;

export default {
  fetch() {
    if (!stored) stored = cache.set("key", "cached");
    return new Response(cache.get("key") ?? "expired");
  },
};

export default { fetch: () => new Response("in front") };

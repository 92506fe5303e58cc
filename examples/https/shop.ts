// Responds with the shop's name and how it was reached.
export const requestHandler: DGate.RequestHandler = (ctx) => {
  const { sni, version } = ctx.request().tls!;
  return new Response(`the shop of ${ctx.namespace().name}: ${sni} over ${version}\n`);
};

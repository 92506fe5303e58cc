export const requestHandler: DGate.RequestHandler = (ctx) =>
  new Response(`hello ${ctx.pathParam("name")}\n`);

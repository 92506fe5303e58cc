// Handles requests to the hello route in resources.yaml.
export const requestHandler: DGate.RequestHandler = (ctx) => {
  const name = ctx.pathParam("name");
  return Response.json({ message: `hello ${name}` });
};

// Responds without an upstream.
export const requestHandler: DGate.RequestHandler = () => new Response("pong\n");

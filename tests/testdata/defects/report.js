export const authenticate = () => undefined;
export const requestHandler = () => new Response("report");

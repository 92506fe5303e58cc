export const authenticate = () => ({ sub: "bob" });
export const requestModifier = () => new Response(null, { status: 403 });

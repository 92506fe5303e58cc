export const authenticate = (ctx) => {
  const role = ctx.request().headers.get("X-Role");
  if (role) return { sub: "lin", role };
};

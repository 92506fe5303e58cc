export const requestModifier = (ctx) => {
  const { query } = ctx.request();
  if (!query.has("limit")) query.set("limit", "20");
};

/** Sends a visitor whose login was canceled or refused back to the portal, which says so. */
export const errorHandler: DGate.ErrorHandler = (ctx) => {
  if (ctx.request().path !== "/oauth2/callback") return;
  return new Response(null, { status: 303, headers: { Location: "/portal/?login=failed" } });
};

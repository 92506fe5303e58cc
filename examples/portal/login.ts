/**
 * Sends a visitor whose login was canceled or refused back to the portal, which says so. An outage of the provider
 * stays an error, so that alerts see it.
 */
export const errorHandler: DGate.ErrorHandler = (ctx, error) => {
  const isClientError = Number.isInteger(error?.status) && error.status >= 400 && error.status <= 499;
  if (!isClientError || ctx.request().path !== "/oauth2/callback") return;
  return new Response(null, { status: 303, headers: { Location: "/portal/?login=failed" } });
};

// Asks a server whether to admit a request, for the filter ExternalAuth and the annotation auth-url. The Kubernetes
// controller stores this module, and writes its options. An exception, as after a failed call, denies the request.
import { service } from "dgate";

// These describe one message or connection, so they are never copied to another.
const ofMessage = /^(host|connection|keep-alive|upgrade|te|trailer|expect|content-length|\w+-encoding)$/i;

export async function requestModifier(ctx) {
  const request = ctx.request();
  const uri = request.url.replace(/^\w+:\/\/[^/]*/, "");
  return await (ctx.options.nginx ? askLikeNginx : ask)(ctx, request, uri);
}

async function ask(ctx, request, uri) {
  const { path, send = [], copy, maxBody } = ctx.options;
  if (maxBody && request.contentLength > maxBody) return refusal(413);
  const body = maxBody && request.contentLength ? request.readBody() : undefined;
  if (body && body.byteLength > maxBody) return refusal(413);

  const headers = pick(request.headers, ["Authorization", ...send]);
  headers.set("X-Forwarded-Proto", request.url.split(":")[0]);
  const response = await call(ctx, path + uri, { method: request.method, headers, body });
  if (!response.ok) return response;
  await response.arrayBuffer(); // frees the connection for the next call
  if (response.status !== 200) return refusal(403);
  admit(request, response, copy ?? [...response.headers.keys()].filter((name) => name !== "content-type"));
}

async function askLikeNginx(ctx, request, uri) {
  const { path, method, signIn, returnTo, copy = [] } = ctx.options;
  const scheme = request.headers.get("X-Scheme"); // an earlier step has set it
  const variables = {
    $scheme: scheme,
    $host: hostname(request),
    $http_host: request.host,
    $request_method: request.method,
    $request_uri: uri,
    $escaped_request_uri: encodeURIComponent(uri),
  };
  const expand = (text) => text.replace(/\$\w+/g, (name) => variables[name]);

  const headers = pick(request.headers, [...request.headers.keys()]);
  // Servers differ in which of these they read, so none may be the client's.
  headers.set("X-Original-URL", `${scheme}://${request.host}${uri}`);
  headers.set("X-Original-URI", uri);
  headers.set("X-Original-Method", request.method);
  headers.set("X-Auth-Request-Redirect", returnTo ? expand(returnTo) : uri);
  for (const name of ["X-Forwarded-Proto", "X-Forwarded-Uri", "X-Forwarded-Method"]) headers.delete(name);

  const response = await call(ctx, expand(path), { method, headers });
  await response.arrayBuffer();
  if (!response.ok && response.status !== 401 && response.status !== 403) {
    throw new Error(`auth-url has responded with ${response.status}`);
  }
  for (const cookie of response.headers.getSetCookie()) ctx.response().headers.add("Set-Cookie", cookie);
  if (response.ok) return admit(request, response, copy);
  if (response.status === 401 && signIn) return refusal(302, { Location: expand(signIn) });
  return refusal(response.status, pick(response.headers, ["WWW-Authenticate"]));
}

function call(ctx, path, init) {
  const request = ctx.request();
  init.headers.set("X-Forwarded-For", request.remoteAddress);
  init.headers.set("X-Forwarded-Host", request.host);
  const name = ctx.options.byHost?.[hostname(request)] ?? ctx.options.service;
  return service(name).fetch(path, { ...init, redirect: "manual", timeout: "10s" });
}

function hostname(request) {
  return request.host.replace(/\.?(:\d*)?$/, "").toLowerCase();
}

function pick(from, names) {
  const all = new Headers(from);
  const picked = new Headers();
  for (const name of names) {
    if (all.has(name) && !ofMessage.test(name)) picked.set(name, all.get(name));
  }
  return picked;
}

// The client's value goes even if the server has sent none.
function admit(request, response, names) {
  for (const name of names.filter((name) => !ofMessage.test(name))) {
    request.headers.delete(name);
    if (response.headers.has(name)) request.headers.set(name, response.headers.get(name));
  }
}

function refusal(status, headers) {
  return new Response(null, { status, headers });
}

// Package hook exposes a request to scripts. It defines the table of hooks and, for each request, a [Scope] with the
// ctx, request, response and upstream objects that hooks are called with.
//
// A Scope belongs to one request and outlives its hooks. Each hook may run on a different VM of the pool, so state
// that scripts keep between hooks (ctx.set, locals, custom properties) is stored as Go data. The JavaScript objects
// are views, created on first use and bound to one VM; using a view after its hook has ended throws "request is
// finished".
//
// A hook responds through ctx.response(), or by returning a Response. After the last hook, [Scope.SendPendingResponse]
// sends any unsent part of the response without using a VM. The VM is released once the background work from
// [Scope.TakeBackgroundWork] is done.
//
// Matching requests, choosing modules, borrowing VMs, proxying and mapping errors to status codes are left to
// internal/gateway. This package does not depend on Caddy, the store or how scripts are compiled.
//
// # Where to find what
//
// Running hooks:
//
//   - hooks.go: the table of hooks, with their names and aliases
//   - hooks_run.go: requestModifier, requestHandler and errorHandler, and the status if a hook writes nothing
//   - hooks_result.go: return values that are no Response
//   - hooks_error_value.go: the error that errorHandler gets
//   - hooks_response_run.go: running responseModifier, before or after the body arrives
//   - hooks_authenticate.go, hooks_fetch_upstream.go: what these hooks may return
//   - hooks_fetch_upstream_targets.go: ctx.service().targets(), and a list of addresses as the result of fetchUpstream
//   - hooks_message.go: the hooks for WebSocket messages; message.go: their argument; message_socket.go: ctx.socket()
//   - hooks_scheduled.go: scheduled
//   - hooks_worker.go: the fetch handler of a Worker, and the argument env
//
// ctx and the state of a request:
//
//   - ctx.go: the members of ctx, such as path parameters, options, claims and the consumer
//   - ctx_values.go: which values ctx.set can keep
//   - ctx_background.go: ctx.waitUntil, and what happens when the client disconnects
//   - client_waits.go, upstream_waits.go: the waits for the client and the service, during which the timeout pauses
//   - scope.go: the [Scope]; scope_state.go: what all modules of a request share; scope_frame.go: its state on one VM
//   - scope_info.go: the fields of ctx.route(), ctx.service() and ctx.namespace(); view_record.go makes them read-only
//   - scope_properties.go: the properties that scripts add to ctx, the request and the response
//   - scope_decisions.go: the instructions that hooks leave for the proxy
//   - scope_lookups.go: the ids looked up in dgate/storage, and not caching a response that used a canary's value
//
// The request:
//
//   - request.go: the members of ctx.request(), and setting its method and path; request_host.go: its host
//   - request_body.go: reading and replacing the body, and the error for one that is too large
//   - request_upload.go: keeping the body for later hooks and for background work
//   - request_query.go: the query object; request_query_pairs.go: forwarding unchanged parameters as they were sent
//   - request_tls.go: request.tls and the client's certificate
//   - request_origin.go: request.url, a Worker's fetch to its own host, and ctx.passThroughOnException
//   - request_resend.go: service(name).fetch(ctx.request()), which sends the request as its route would
//   - request_peer.go: whether a script may have copied the client's X-Forwarded-* headers
//   - request_set_headers.go: recording which headers modules and steps have set, so that logs can hide a module's
//   - request_body_headers.go: the headers that describe the body which a script reads or passes to fetch
//
// The response:
//
//   - response.go: ctx.response(), with its status, body and redirects; response_cookie.go: setting and parsing cookies
//   - response_returned.go: a hook's return value, the headers of a returned Response, and bodies that a script streams
//   - response_send.go: sending the rest after the VM is released
//   - response_websocket.go: accepting and tunneling WebSockets
//   - response_refusal.go: what a hook may still do after a request has been refused
//
// The upstream's response in responseModifier:
//
//   - upstream.go: the members of ctx.upstream(); upstream_body.go: buffering and replacing its body
//   - upstream_body_types.go: the export bodies, which says which content types a module reads
//   - upstream_stale_headers.go: dropping validators and other headers when the body is replaced
//   - upstream_partial.go: what a hook sees for HEAD, ranges and conditional requests, and when they are repeated
//   - upstream_repeat.go: sending such a request again for the whole body
//
// For both directions:
//
//   - view_fetch_api.go: json, text, formData and arrayBuffer; body_form.go: reading and writing forms
//   - body_encoding.go: decompressing bodies; body_text.go: refusing edits of text that is not UTF-8
//
// Globals and the modules that scripts import, such as fetch and dgate/storage, are in internal/js/host.
package hook

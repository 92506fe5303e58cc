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
// A file's name begins with its subject:
//
//   - The table of hooks: hooks.go. Running them: hooks_run.go, and hooks_*.go for authenticate, fetchUpstream,
//     responseModifier, scheduled and the fetch handler of a Worker
//   - What the gateway and all scripts share about a request: scope*.go
//   - The ctx object: ctx.go. ctx.get and ctx.set: ctx_values.go. ctx.waitUntil: ctx_background.go
//   - ctx.request(), with its body, query, host and TLS details, and sending it on with fetch: request*.go
//   - The response that a script writes or returns, cookies and WebSockets: response*.go
//   - What a hook may still do after a request has been refused: response_refusal.go
//   - The upstream's response in responseModifier: upstream*.go. HEAD, ranges and conditional requests:
//     upstream_partial.go and upstream_repeat.go
//   - Reading compressed bodies: body_encoding.go
//   - What the JavaScript objects share: view*.go
//
// Globals and the modules that scripts import, such as fetch and dgate/storage, are in internal/js/host.
package hook

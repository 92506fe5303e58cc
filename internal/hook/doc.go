// Package hook exposes a request to scripts. It defines the table of hooks and, for each request, a [Scope] with the
// ctx, request, response and upstream objects that hooks are called with.
//
// A Scope belongs to one request and outlives its hooks. Each hook may run on a different VM of the pool, so state
// that scripts keep between hooks (ctx.set, locals, custom properties) is stored as Go data. The JavaScript objects
// are views, created on first use and bound to one VM; using a view after its hook has ended throws "request is
// finished".
//
// A hook responds through ctx.response(), or by returning a Response. After the last hook, [Scope.SendRest] sends any
// unsent part of the response without using a VM. The VM is released once the background work from [Scope.Linger] is
// done.
//
// Matching requests, choosing modules, borrowing VMs, proxying and mapping errors to status codes are left to
// internal/gateway. This package does not depend on Caddy, the store or how scripts are compiled.
//
// # Source files
//
// A file's name begins with its subject:
//
//   - hooks: the table of hooks, and running each of them
//   - scope: the state of one request
//   - ctx: the ctx object, its values and background work
//   - request: the request and its body
//   - response: the response that a script writes or returns
//   - upstream: the upstream's response in responseModifier
//   - body: decoding compressed request and response bodies
//   - view: what the JavaScript objects share
package hook

package lint

// These rules are about the headers that tell an upstream who is calling. Finding them needs all routes of a
// namespace: see internal/gateway/check.
var (
	RemovedHeader = define("removed-header",
		"A step's condition or options read a request header that is removed from all requests of the namespace, "+
			"because a service lists it in `identityHeaders`, or a step sets it from credentials. The step never sees "+
			"the client's value.",
		"Use another header, or read the verified claim, as in `{http.auth.user.tenant}`.")
	ReplacedIdentity = define("replaced-identity",
		"A step such as `forward_auth` sets a header that is in `identityHeaders` of the service, so the upstream "+
			"never gets the step's value.",
		"Remove the header from the step or from `identityHeaders`, or verify the user with the policy "+
			"`authenticate`.")
)

// These rules need the compiled modules of a route: see internal/gateway/check.
var (
	UnreachableGuard = define("unreachable-guard",
		"A guard never runs, because a module before it has a `requestHandler`, which responds to every request.",
		"Put the guard before the module, or remove the guard.")
	WithheldResponse = define("withheld-response",
		"A step sends a successful response before a guard, such as a login form. The client gets 403 instead. A "+
			"`caddy` step that sends only constant text is exempt.",
		"If anyone may get the response, set `public: true` on the step. Otherwise, move the step after the guard.")
	UnusedAuthenticate = define("unused-authenticate",
		"A route runs a module that exports `authenticate`, but that hook is never called. Only the policy "+
			"`authenticate` calls it; `modules` and `dgate_js` do not.",
		"Add `authenticate: { module: NAME }` to `use`. If only other routes need the login, set `public: true`. "+
			"If the module calls the function itself, do not export it.")
	SkippedHook = define(
		"skipped-hook",
		"The policies `authenticate` and `websocket` run only their own hooks. The module's other hooks, such as a "+
			"`responseModifier`, do not run.",
		"Add the step `module: NAME` after the policy, or move the other hooks to a module of their own.",
	)
)

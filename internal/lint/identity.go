package lint

// These rules are about the headers that tell an upstream who is calling. Finding them takes all routes of a service:
// see internal/gateway/check.
var (
	ForgeableIdentity = define("forgeable-identity",
		"An upstream trusts a header to name the user, but a route to its service lets clients send that header.",
		"Add the header to `identityHeaders` of the service. If `forward_auth` sets it, add the step "+
			"`caddy: request_header -X-User` to the other routes instead.")
	ReplacedIdentity = define("replaced-identity",
		"A step such as `forward_auth` sets a header that is in `identityHeaders` of the service, so the upstream "+
			"never gets the step's value.",
		"Remove the header from one of them, or verify the user with the policy `authenticate`.")
)

// UnreachableGuard needs the compiled modules of a route: see internal/gateway/check.
var UnreachableGuard = define("unreachable-guard",
	"A guard never runs, because a module before it has a `requestHandler`, which responds to every request.",
	"Put the guard before the module. If the route needs no guard, set `public: true`.")

// UnusedAuthenticate needs the compiled modules of a route: see internal/gateway/check.
var UnusedAuthenticate = define("unused-authenticate",
	"A module exports `authenticate`, but its route has no other guard. Unlike other hooks, this one runs only in "+
		"the policy `authenticate`.",
	"Add `authenticate: { module: NAME }` to `use`. If the route needs no login, set `public: true`. "+
		"If the module calls the function itself, do not export it.")

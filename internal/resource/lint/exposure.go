package lint

const guardNeverAdvice = "If it names a module or `caddy` step that is no guard, give that step `guard: never`."

// These rules are about requests that pass with fewer guards, or that denyByDefault rejects. Finding them needs the
// routing table before and after a change: see internal/gateway/check.
var (
	GuardRemoved = define(
		"guard-removed",
		"Requests that had to pass a guard no longer do, because the guard was removed or another route now takes them.",
		"Keep the guard. To open a route on purpose, set `public: true` in the same change. "+guardNeverAdvice,
	)
	GuardWeakened = define("guard-weakened",
		"A guard stays, but may admit more clients, because its options, its condition or the steps before it have "+
			"changed. A change to a route's `when` that restricts clients gets this warning too.",
		"Review the change. If it is intended, ignore this warning for that resource, in this one deployment. "+
			guardNeverAdvice)
	OpaqueCondition = define("opaque-condition",
		"A condition reads a placeholder such as `{vars.x}`, whose value DGate cannot predict. The change affects a "+
			"route's condition, or something that a guard's condition may depend on, so it may admit more clients.",
		"Review the change. Where you can, test the request directly, as in `client_ip('10.0.0.0/8')`.")
	GuardBypass = define("guard-bypass",
		"A request can reach a guarded path of an upstream without the guard. With `literalPaths`, a spelling such "+
			"as `//admin` does. A route that rewrites paths does if a `caddy` step rewrites them, if the route has "+
			"another guard, or if the guarded path is no more specific than its own.",
		"Set `literalPaths` only on services that do not normalize paths. Use the route's field `rewrite` instead "+
			"of a `caddy` step, or give the route the same guard.")
	UnguardedSubtree = define("unguarded-subtree",
		"A guarded route has a path such as `/admin`, which does not match the paths below it. A less specific route "+
			"such as `/*` sends `/admin/users` to the same upstream without the guard.",
		"Add `/admin/*` to the guarded route. If those paths are public, list `/admin/*` on the public route.")
	GuardDetour = define("guard-detour",
		"A step such as `mirror` or `llm` sends requests to a service without that service's guards or token limits.",
		"Add those guards or limits to the `use` list that has the `mirror` or `llm` step.")
	AvoidableGuard = define("avoidable-guard",
		"The guards of a route's service do not run if `fetchUpstream` chooses another service, which may lack them.",
		"Move the guard to the route or the namespace. If each service has its own guards on purpose, ignore this "+
			"warning for the route.")
	DenyTurnedOff = define("deny-turned-off",
		"Without `denyByDefault`, routes that have no guard are served even if they are not public.",
		"Keep the option, and set `public: true` on the routes that need no guard.")
	DeniedByDefault = define("denied-by-default",
		"`denyByDefault` responds with 403 to requests of a route, or skips a step that comes before its first guard.",
		"Add a guard without `when`, put it first, or set `public: true`.")
	ExposureUnchecked = define("exposure-unchecked",
		"DGate cannot fully check whom the change admits, because it is too large or its patterns are too complex. It "+
			"may open a route without any other warning.",
		"Split it into smaller changes, or run `dgate-cli audit` afterwards.")
)

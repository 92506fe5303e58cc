package lint

// SkippedSiteRule is logged for the sites of a Caddyfile.
var SkippedSiteRule = define("skipped-site-rule",
	"Caddy runs `dgate_js` and `dgate_cache` before `handle`, `abort` and `respond`. A rule such as "+
		"`abort @outside` does not protect `dgate_js`, and turns the cache off for the URLs that it covers.",
	"Put the rule and the directive in a `route` block, in that order, or use `dgate_ip`. If the rule is not meant "+
		"for the directive, give them separate `handle` blocks.")

// UnreachableDirective is logged for the sites of a Caddyfile.
var UnreachableDirective = define("unreachable-directive",
	"Caddy runs `handle`, `route` and `respond` before `dgate`, wherever they are written. One of them responds to "+
		"every request of the site, so no route or guard applies.",
	"Move `dgate` into that block, or into a block of its own, as in `handle /api/* { dgate }`.")

// The log at startup and audit report these rules.
var (
	RuleAfterDGate = define("rule-after-dgate",
		"A rule of the site (a login, a plugin, `abort`, `respond` or `error`) runs after `dgate`, so requests that "+
			"`dgate` handles skip it. That happens if `dgate` is in a `handle` or `route` block and the rule is "+
			"outside, or if an `order` line puts a plugin `before reverse_proxy`. It also happens if a rule or "+
			"matcher protects a `reverse_proxy`, but a public route now sends those requests to the same service. "+
			"If an `order` line puts a known login after `dgate`, the routes that would skip it respond with 503.",
		"Change the `order` line to `before dgate`, or copy the rule into the block of `dgate`. If the rule is "+
			"meant only for other requests, give it a `handle` block whose matcher excludes those of `dgate`.")

	HiddenProxy = define("hidden-proxy",
		"`dgate` runs before all `reverse_proxy` lines of its block, whatever their paths. One of those proxies gets "+
			"no requests, because `dgate` handles them all.",
		"Exclude that proxy's requests from the matcher of `dgate`, as with `not path /live/*`. Remove a proxy that "+
			"is no longer needed.")

	UnguardedProxy = define("unguarded-proxy",
		"A `reverse_proxy` in the Caddyfile points to the same upstream as a guarded route, and can get requests for "+
			"that route's paths. Those requests skip the guards. If the route changes the path, the warning applies "+
			"whatever paths the proxy gets.",
		"Let `dgate` take those requests. If they are meant to be open, add a public route for their paths and all "+
			"methods. With `fallthrough`, the route must match the path after `handle_path` and `rewrite`, and all "+
			"hosts of the site.")

	SharedBySites = define("shared-by-sites",
		"Two sites serve the same namespace, and only one has a login, a plugin or an address rule before `dgate`. A "+
			"public route without `hosts` is unprotected on the other site. A route with `hosts` is unprotected too "+
			"if that site has a different port and accepts any host.",
		"Give the route `hosts`, or each site its own `namespace`. If the route is meant for both sites, list both "+
			"hosts.")
)

// UnusedEncryptionKey is logged at startup.
var UnusedEncryptionKey = define("unused-encryption-key",
	"The variable `DGATE_ENCRYPTION_KEY` is set, but no option reads it. Secrets are encrypted with another key, so "+
		"the variable cannot decrypt the secrets in a backup.",
	"Add `encryption_key {env.DGATE_ENCRYPTION_KEY}` to the global option `dgate`, as in "+
		"[Rotate the encryption key](../secrets.md#rotate-the-encryption-key). Then make a new backup.")

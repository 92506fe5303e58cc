package command

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// behaviorChange describes a difference between releases that affects only some routes. Each corresponds to an entry
// in docs/upgrading.md or docs/reference/older-releases.md.
type behaviorChange struct {
	level   int                    // the feature level (a number for a release) that introduced the change
	effect  string                 // describes the change in the warning
	affects func(storedRoute) bool // reports whether the change may affect a route
}

// suffixedParameter matches a path pattern such as /{name}.pdf.
var suffixedParameter = regexp.MustCompile(`\{\w+\}[^/]`)

// defaultExport matches the default export of a module, also as bundlers write it.
var defaultExport = regexp.MustCompile(`\b(export|as)\s+default\b`)

// These patterns infer from a module's source what it may do. They follow no variables, so they match in case of doubt.
var (
	requestHook         = regexp.MustCompile(`\brequestModifier\b`)
	responseHook        = regexp.MustCompile(`\bresponseModifier\b`)
	upstreamHookPattern = regexp.MustCompile(`\bfetchUpstream(Url)?\b`)
	errorHook           = regexp.MustCompile(`\berrorHandler\b`)
	setsResponseHeader  = regexp.MustCompile(`(?s)\bsetHeader\b|\bresponse\(\).*\bheaders\b`)
	setsCookie          = regexp.MustCompile(`(?i)cookie\(`)
	setsHost            = regexp.MustCompile(`(?i)\.host\s*=[^=]|\.set\(\s*\Whost["'\x60]`)
	fetchesOrResponds   = regexp.MustCompile(`\b(fetch|WebSocket|Response)\b|\.status(\(|Code\s*=[^=])`)
	getsRequest         = regexp.MustCompile(`\brequest\(\)`)
	fetchesWithRequest  = regexp.MustCompile(`\b(fetch|Request)\([^;]*,\s*[\w$]+(\.request\(\))?[\s,]*\)`)
	callsService        = regexp.MustCompile(`(?s)\bservice\b.*\.fetch\(`)
	passesHeaders       = regexp.MustCompile(`\breq(uest)?\b|\.headers\b`)
	namesRequest        = regexp.MustCompile(`\.request\b|[{,]\s*request\s*[,}]`)
	fetchesVariable     = regexp.MustCompile(`\.fetch\(\s*[\w$]+(\.request)?(\(\))?\s*([,)!]|as\b)`)
)

// strictChanges are the behavior changes whose warnings fail a plain --strict, so they must not start to match further
// routes. Add new entries to [behaviorChanges].
var strictChanges = []behaviorChange{
	{
		state.LevelAccess, "a parameter that text follows matches more paths: /{name}.pdf also matches /q3.final.pdf",
		func(r storedRoute) bool {
			return slices.ContainsFunc(r.Paths, suffixedParameter.MatchString)
		},
	},
	{
		state.LevelAccess, "HEAD requests must pass the steps of the route for GET, even if a wider route matches",
		func(r storedRoute) bool {
			return r.hasBypassableGuard && slices.Contains(r.Methods, "GET") && !slices.Contains(r.Methods, "HEAD")
		},
	},
	{state.LevelAccess, "the cors step of a route or service replaces that of the namespace", func(r storedRoute) bool {
		return r.countSteps(func(s storedStep) bool { return s.Policy == "cors" }) > 1
	}},
	{
		state.LevelAccess, "required claims must match whole values; only scope and scp are split at spaces",
		func(r storedRoute) bool { return r.hasOption("jwt", "claims") || r.hasOption("oidc", "claims") },
	},
	{
		state.LevelAccess, "an unset placeholder in a condition equals '' instead of skipping the step",
		func(r storedRoute) bool {
			return r.countSteps(func(s storedStep) bool { return when.Reads(s.When).Placeholders != nil }) > 0
		},
	},
	{state.LevelAccess, "validate enforces header names with capitals", func(r storedRoute) bool {
		return r.hasOption("validate", "headers")
	}},
	{
		state.LevelDeny,
		"a request for another route must pass these routes' steps, or gets 400, if an upstream could read its path as theirs, " +
			"as with %2F or //; set literalPaths on the service if it takes paths literally",
		func(r storedRoute) bool {
			return r.hasBypassableGuard
		},
	},
	{
		state.LevelDeny,
		"a conditional step also runs if its condition holds for the upper-case method, for GET in place of HEAD, " +
			"or for one value of a repeated parameter, header or cookie", func(r storedRoute) bool {
			return r.countSteps(func(s storedStep) bool { return s.canReject && s.When != "" }) > 0
		},
	},
	{
		state.LevelDeny,
		"cache stores no response for which a hook or a step has read the client's headers or identity",
		func(r storedRoute) bool {
			readsClientData := func(s storedStep) bool {
				condition := when.Reads(s.When)
				editsHeaders := s.Policy == "caddy" && strings.Contains(string(s.Options), "request_header")
				capturesHeaders := condition.SetsCaptures && condition.MayRead(policyinfo.Headers)
				return s.Module != "" || editsHeaders || capturesHeaders
			}
			return r.countSteps(func(s storedStep) bool { return s.Policy == "cache" }) > 0 &&
				len(r.Modules)+r.countSteps(readsClientData) > 0
		},
	},
	{
		state.LevelDeny,
		"llm rejects requests for stored completions without allow_stored, restricts the models of tools, " +
			"and no longer forwards the client's cookies", func(r storedRoute) bool {
			return r.countSteps(func(s storedStep) bool { return s.Policy == "llm" }) > 0
		},
	},
	{
		state.LevelDeny, "a 4xx status in the service's retryOn no longer makes an upstream unhealthy",
		func(r storedRoute) bool {
			isBelow500 := func(status int) bool { return status < 500 }
			return r.service != nil && slices.ContainsFunc(r.service.RetryOn, isBelow500)
		},
	},
	{state.LevelFindings, "oidc rejects logins that do not confirm max_age and acr_values", func(r storedRoute) bool {
		return r.hasOption("oidc", "params.max_age") || r.hasOption("oidc", "params.acr_values")
	}},
	{state.LevelFindings, "a Worker runs in front of its route's service", func(r storedRoute) bool {
		return r.Service != "" && len(r.routeModules) > 0 && r.routeModules[0].matchesPattern(defaultExport)
	}},
	{state.LevelFindings, "literalPaths forwards the segments . and .. as sent", func(r storedRoute) bool {
		return r.service != nil && r.service.LiteralPaths
	}},
	{
		state.LevelFindings,
		"strictPaths also reads the alternatives of a regular expression in a condition: with ^/(users|orders)/, /users gets 400",
		func(r storedRoute) bool {
			return r.strictPaths &&
				(matchesPathByPattern(r.When) ||
					r.countSteps(func(s storedStep) bool { return s.canReject && matchesPathByPattern(s.When) }) > 0)
		},
	},
	{
		state.LevelFindings,
		"cache stores only public responses after a step that has examined the client without naming a user",
		func(r storedRoute) bool {
			examinesClient := func(s storedStep) bool {
				traits := s.Traits()
				forwardsHeaders := !traits.NeverRewritesRequest &&
					traits.PlaceholderReads.IsKnownToRead(policyinfo.Headers)
				custom := s.Module != "" || s.Guard || traits.MayReachUpstream
				return custom || forwardsHeaders
			}
			usesCache := r.countSteps(func(s storedStep) bool { return s.Policy == "cache" }) > 0
			return usesCache && r.countSteps(examinesClient) > 0
		},
	},
	{
		state.LevelFindings,
		"a step that can reject requests also runs if its condition holds for one item of a list claim",
		func(r storedRoute) bool {
			comparesListClaim := func(c policyinfo.Comparison) bool {
				neverList := c.Input == policyinfo.UserPrefix+"id" || c.Input == policyinfo.UserPrefix+"plan"
				return c.Parts == policyinfo.User && c.Whole && !neverList
			}
			return r.countSteps(func(s storedStep) bool {
				return s.canReject && slices.ContainsFunc(when.Reads(s.When).Comparisons, comparesListClaim)
			}) > 0
		},
	},
	{
		state.LevelSteps, "a response header that requestModifier sets replaces the upstream's; headers.add keeps both",
		func(r storedRoute) bool { return r.hasModuleStep(requestHook, setsResponseHeader) },
	},
	{state.LevelSteps, "a host that requestModifier sets is sent to the upstream", func(r storedRoute) bool {
		return r.hasModuleStep(requestHook, setsHost)
	}},
	{
		state.LevelSteps,
		"after a refusal, errorHandler and responseModifier cannot fetch, or respond with a success, " +
			"unless their step has servesRefused",
		mayServeRefused,
	},
	{state.LevelSteps, "the fetchUpstream of a module in use now runs", func(r storedRoute) bool {
		return r.hasModuleStep(upstreamHookPattern)
	}},
}

// behaviorChanges holds the behavior changes whose warnings fail only --strict=all. It is ordered by level.
var behaviorChanges = []behaviorChange{
	{
		state.LevelSteps, "responseModifier also sees, and can delete, the headers and cookies of requestModifier",
		func(r storedRoute) bool {
			return r.routeModules.matchEveryPattern(requestHook, responseHook) &&
				(r.routeModules.matchEveryPattern(setsResponseHeader) || r.routeModules.matchEveryPattern(setsCookie))
		},
	},
	{state.LevelSteps, "fetch(url, ctx.request()) no longer follows redirects", func(r storedRoute) bool {
		return r.hasCode(getsRequest, fetchesWithRequest)
	}},
	{
		state.LevelSteps, "service().fetch passes on the request's X-Forwarded-* only from Caddy's trusted_proxies",
		func(r storedRoute) bool { return r.hasCode(callsService, passesHeaders) },
	},
	{
		state.LevelSteps, "users of jwt no longer share public responses, unless cache has share_public",
		func(r storedRoute) bool {
			afterJWT := false
			for _, s := range r.steps {
				if afterJWT && s.Policy == "cache" {
					return true
				}
				afterJWT = afterJWT || s.Policy == "jwt" || gjson.GetBytes(s.Options, "any.#(jwt)").Exists()
			}
			return false
		},
	},
	{
		state.LevelSteps,
		"consumers and users of the same name no longer share a rate limit across logins, " +
			`unless it has by: "name {http.auth.user.id}"`,
		func(r storedRoute) bool { return r.limitSpansLogins },
	},
	{
		state.LevelSteps,
		"forwardPrefix leaves an absolute redirect alone if another application's route has its path, " +
			"unless the route has ownRedirects",
		func(r storedRoute) bool { return r.ForwardPrefix && r.sharesNamespaceWithOtherApp },
	},
	{
		state.LevelSteps,
		"an oidc renewal replaces the session's claims, and a logout revokes the refresh token " +
			"unless the step has skip_revocation",
		func(r storedRoute) bool {
			return r.countSteps(func(s storedStep) bool { return s.Policy == "oidc" }) > 0 ||
				r.hasOption("auth", "any.#(oidc)")
		},
	},
	{
		state.LevelDeclared,
		"forwardPrefix adds the prefix to a redirect that extends the request's path, even into another " +
			"application's route, unless the route has foreignRedirects",
		func(r storedRoute) bool { return r.ForwardPrefix && r.sharesNamespaceWithOtherApp },
	},
	{
		state.LevelDeclared, "service().fetch(ctx.request()) sends the host and the prefix that the route would send",
		resendsHostOrPrefix,
	},
	{
		state.LevelDeclared,
		"a URL from fetchUpstream that names an instance of the service gets the service's credential, " +
			"and 503 while that instance fails its health checks",
		func(r storedRoute) bool { return r.hasInstances && r.allCode.matchEveryPattern(upstreamHookPattern) },
	},
}

// resendsHostOrPrefix reports whether a hook may pass its request to a service that then gets another host than its
// own, or a prefix.
func resendsHostOrPrefix(r storedRoute) bool {
	if !r.allCode.matchEveryPattern(callsService, namesRequest, fetchesVariable) {
		return false
	}
	return r.mayPreserveHost || r.ForwardPrefix || r.allCode.matchEveryPattern(setsHost)
}

// mayServeRefused reports whether a hook that sees the refusals of later steps may fetch or change their status. A
// refusal is a step's rejection of a request.
func mayServeRefused(r storedRoute) bool {
	laterStepRefuses := false
	for _, s := range slices.Backward(r.steps) {
		mayChangeOutcome := s.code.matchEveryPattern(errorHook) ||
			s.code.matchEveryPattern(responseHook, fetchesOrResponds)
		if s.Module != "" && mayChangeOutcome && (laterStepRefuses || s.Guard) {
			return true
		}
		// A response from a requestHandler does not count as a refusal.
		laterStepRefuses = laterStepRefuses ||
			(s.canReject && (s.Module == "" || s.code.matchEveryPattern(requestHook)))
	}
	return false
}

// matchesPathByPattern reports whether a condition tests the path with path_regexp, or with a method such as matches.
func matchesPathByPattern(condition string) bool {
	return slices.ContainsFunc(when.Reads(condition).Comparisons, func(c policyinfo.Comparison) bool {
		return c.Parts&policyinfo.Path != 0 && !c.Whole && c.Input != "path"
	})
}

// upgradeWarnings returns a warning for each behavior change since the given feature level. Each warning lists the
// routes that the change may affect.
func upgradeWarnings(objs []resource.Object, level int) lint.Findings {
	routes := storedRoutes(objs)
	return slices.Concat(
		warningsOf(lint.ChangedBehavior, strictChanges, routes, level),
		warningsOf(lint.UpgradeAffectsRoute, behaviorChanges, routes, level),
	)
}

// warningsOf returns a warning of the given rule for each change that is newer than level and affects some route.
func warningsOf(rule lint.Rule, changes []behaviorChange, routes []storedRoute, level int) (warnings lint.Findings) {
	for _, change := range changes {
		var names []string
		for _, r := range routes {
			if level < change.level && change.affects(r) {
				names = append(names, r.Key().String())
			}
		}
		if len(names) > 0 {
			warnings = append(warnings, rule.New(
				"changed behavior: %s. This may affect %s", change.effect, strings.Join(names, ", "),
			))
		}
	}
	return warnings
}

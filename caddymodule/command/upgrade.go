package command

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/state"
	"github.com/dgate-io/caddy-dgate/internal/when"
)

// behaviorChange describes a difference between releases that affects only some routes. Each corresponds to an entry
// in docs/upgrading.md.
type behaviorChange struct {
	level   int // the feature level of the release that made the change
	effect  string
	affects func(storedRoute) bool
}

// storedRoute is a route together with its service and all steps that run for its requests.
type storedRoute struct {
	*resource.Route
	service *resource.Service // nil if the route has no service
	steps   []storedStep      // the namespace's steps, then the service's, then the route's
	// besideUnchecked is true if this route has a guard (a step that can reject requests) that another route in the
	// namespace lacks, and that other route has a path parameter or wildcard. A request could then bypass the guard by
	// matching the other route.
	besideUnchecked bool
	strictPaths     bool   // of its namespace
	entry           []byte // the source of its last module, or nil
}

type storedStep struct {
	resource.Step
	rejects bool
}

// suffixedParameter matches a path pattern such as /{name}.pdf.
var suffixedParameter = regexp.MustCompile(`\{\w+\}[^/]`)

// defaultExport matches the default export of a module, also as bundlers write it.
var defaultExport = regexp.MustCompile(`\b(export|as)\s+default\b`)

var behaviorChanges = []behaviorChange{
	{
		state.LevelAccess, "a parameter that text follows matches more paths: /{name}.pdf also matches /q3.final.pdf",
		func(r storedRoute) bool {
			return slices.ContainsFunc(r.Paths, suffixedParameter.MatchString)
		},
	},
	{state.LevelAccess, "HEAD requests must pass the steps of the route for GET, even if a wider route matches", func(
		r storedRoute,
	) bool {
		return r.besideUnchecked && slices.Contains(r.Methods, "GET") && !slices.Contains(r.Methods, "HEAD")
	}},
	{state.LevelAccess, "the cors step of a route or service replaces that of the namespace", func(r storedRoute) bool {
		return r.count(func(s storedStep) bool { return s.Policy == "cors" }) > 1
	}},
	{state.LevelAccess, "required claims must match whole values; only scope and scp are split at spaces", func(
		r storedRoute,
	) bool {
		return r.hasOption("jwt", "claims") || r.hasOption("oidc", "claims")
	}},
	{state.LevelAccess, "an unset placeholder in a condition equals '' instead of skipping the step", func(
		r storedRoute,
	) bool {
		return r.count(func(s storedStep) bool { return when.Reads(s.When).Placeholders != nil }) > 0
	}},
	{state.LevelAccess, "validate enforces header names with capitals", func(r storedRoute) bool {
		return r.hasOption("validate", "headers")
	}},
	{
		state.LevelDeny,
		"a request for another route must pass these routes' steps, or gets 400, if an upstream could read its path as theirs, " +
			"as with %2F or //; set literalPaths on the service if it takes paths literally",
		func(r storedRoute) bool {
			return r.besideUnchecked
		},
	},
	{
		state.LevelDeny,
		"a conditional step also runs if its condition holds for the upper-case method, for GET in place of HEAD, " +
			"or for one value of a repeated parameter, header or cookie", func(r storedRoute) bool {
			return r.count(func(s storedStep) bool { return s.rejects && s.When != "" }) > 0
		},
	},
	{
		state.LevelDeny,
		"cache stores no response for which a hook or a step has read the client's headers or identity",
		func(r storedRoute) bool {
			reads := func(s storedStep) bool {
				condition := when.Reads(s.When)
				editsHeaders := s.Policy == "caddy" && strings.Contains(string(s.Options), "request_header")
				capturesHeaders := condition.SetsCaptures && condition.May(policyinfo.Headers)
				return s.Module != "" || editsHeaders || capturesHeaders
			}
			return r.count(func(s storedStep) bool { return s.Policy == "cache" }) > 0 &&
				len(r.Modules)+r.count(reads) > 0
		},
	},
	{
		state.LevelDeny,
		"llm rejects requests for stored completions without allow_stored, restricts the models of tools, " +
			"and no longer forwards the client's cookies", func(r storedRoute) bool {
			return r.count(func(s storedStep) bool { return s.Policy == "llm" }) > 0
		},
	},
	{state.LevelDeny, "a 4xx status in the service's retryOn no longer makes an upstream unhealthy", func(
		r storedRoute,
	) bool {
		return r.service != nil && slices.ContainsFunc(r.service.RetryOn, func(status int) bool { return status < 500 })
	}},
	{state.LevelFindings, "oidc rejects logins that do not confirm max_age and acr_values", func(r storedRoute) bool {
		return r.hasOption("oidc", "params.max_age") || r.hasOption("oidc", "params.acr_values")
	}},
	{state.LevelFindings, "a Worker runs in front of its route's service", func(r storedRoute) bool {
		return r.Service != "" && defaultExport.Match(r.entry)
	}},
	{state.LevelFindings, "literalPaths forwards the segments . and .. as sent", func(r storedRoute) bool {
		return r.service != nil && r.service.LiteralPaths
	}},
	{
		state.LevelFindings,
		"strictPaths also reads the alternatives of a regular expression in a condition: with ^/(users|orders)/, /users gets 400",
		func(r storedRoute) bool {
			return r.strictPaths &&
				(matchesPath(r.When) ||
					r.count(func(s storedStep) bool { return s.rejects && matchesPath(s.When) }) > 0)
		},
	},
	{
		state.LevelFindings,
		"cache stores only public responses after a step that has examined the client without naming a user",
		func(r storedRoute) bool {
			examines := func(s storedStep) bool {
				traits := s.Traits()
				passesOn := !traits.KeepsRequest && traits.Reads.Does(policyinfo.Headers)
				custom := s.Module != "" || s.Guard || traits.Opaque
				return custom || passesOn
			}
			return r.count(func(s storedStep) bool { return s.Policy == "cache" }) > 0 && r.count(examines) > 0
		},
	},
	{
		state.LevelFindings,
		"a step that can reject requests also runs if its condition holds for one item of a list claim",
		func(r storedRoute) bool {
			ofClaim := func(c policyinfo.Comparison) bool {
				single := c.Input == policyinfo.UserPrefix+"id" || c.Input == policyinfo.UserPrefix+"plan"
				return c.Parts == policyinfo.User && c.Whole && !single
			}
			return r.count(func(s storedStep) bool {
				return s.rejects && slices.ContainsFunc(when.Reads(s.When).Comparisons, ofClaim)
			}) > 0
		},
	},
	{
		state.LevelSteps,
		"a hook's response header replaces the upstream's, a host that it sets is sent, " +
			"and it cannot serve a refused request",
		func(r storedRoute) bool { return r.count(func(s storedStep) bool { return s.Module != "" }) > 0 },
	},
}

// matchesPath reports whether a condition tests the path with path_regexp, or with a method such as matches.
func matchesPath(condition string) bool {
	return slices.ContainsFunc(when.Reads(condition).Comparisons, func(c policyinfo.Comparison) bool {
		return c.Parts&policyinfo.Path != 0 && !c.Whole && c.Input != "path"
	})
}

func (r storedRoute) count(matches func(storedStep) bool) (n int) {
	for _, s := range r.steps {
		if matches(s) {
			n++
		}
	}
	return n
}

// hasOption reports whether a step of a policy sets an option. Dots in the name select nested members.
func (r storedRoute) hasOption(policy, name string) bool {
	return slices.ContainsFunc(r.steps, func(s storedStep) bool {
		return s.Policy == policy && gjson.GetBytes(s.Options, name).Exists()
	})
}

// upgradeWarnings returns a warning for each behavior change since the given feature level, listing the routes that it
// may affect.
func upgradeWarnings(objs []resource.Object, level int) (warnings lint.Findings) {
	routes := storedRoutes(objs)
	for _, change := range behaviorChanges {
		var names []string
		for _, r := range routes {
			if level < change.level && change.affects(r) {
				names = append(names, r.Key().String())
			}
		}
		if len(names) > 0 {
			warnings = append(warnings, lint.ChangedBehavior.New(
				"changed behavior: %s. This may affect %s", change.effect, strings.Join(names, ", "),
			))
		}
	}
	return warnings
}

// storedRoutes returns the routes in objs, each with its service and inherited steps. Namespaces and services must
// precede their routes in objs.
func storedRoutes(objs []resource.Object) (routes []storedRoute) {
	steps, services := map[resource.Key][]storedStep{}, map[resource.Key]*resource.Service{}
	strictPaths, payloads := map[string]bool{}, map[resource.Key][]byte{}
	for _, obj := range objs {
		if m, ok := obj.(*resource.Module); ok {
			payloads[m.Key()] = m.Payload
		}
	}
	for _, obj := range objs {
		if holder, ok := obj.(resource.PolicyHolder); ok {
			for _, s := range holder.Steps() {
				steps[obj.Key()] = append(steps[obj.Key()], storedStep{s, !s.Traits().NeverRejects})
			}
		}
		switch o := obj.(type) {
		case *resource.Namespace:
			strictPaths[o.Name] = o.StrictPaths
		case *resource.Service:
			services[o.Key()] = o
		case *resource.Route:
			namespace, service := resource.MustKind("namespace").KeyOf(o.Namespace), resource.MustKind("service").KeyOf(
				o.Namespace, o.Service,
			)
			entry := payloads[resource.MustKind("module").KeyOf(o.Namespace, o.Last().Module)]
			routes = append(routes, storedRoute{
				Route:       o,
				service:     services[service],
				strictPaths: strictPaths[o.Namespace],
				entry:       entry,
				steps:       slices.Concat(steps[namespace], steps[service], steps[o.Key()]),
			})
		}
	}
	markUnchecked(routes)
	return routes
}

// markUnchecked sets besideUnchecked on each route that has a rejecting step that some other route in its namespace
// lacks. Only other routes with a path parameter or wildcard count, because only they can match an ambiguous path,
// such as one with %2F or //.
func markUnchecked(routes []storedRoute) {
	type use struct{ namespace, step string }
	useOf := func(r storedRoute, s storedStep) use {
		return use{r.Namespace, strings.Join([]string{s.Policy, s.Module, s.When, string(s.Options)}, "\x00")}
	}
	wide, having := map[string]int{}, map[use]int{}
	for _, r := range routes {
		if !strings.ContainsAny(strings.Join(r.Paths, ""), "{*") {
			continue
		}
		wide[r.Namespace]++
		seen := map[use]bool{}
		for _, s := range r.steps {
			if u := useOf(r, s); !seen[u] {
				seen[u] = true
				having[u]++
			}
		}
	}
	for i, r := range routes {
		routes[i].besideUnchecked = r.count(func(s storedStep) bool {
			return s.rejects && having[useOf(r, s)] < wide[r.Namespace]
		}) > 0
	}
}

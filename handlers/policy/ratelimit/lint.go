package ratelimit

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	// barePlaceholder matches a placeholder without its braces.
	barePlaceholder = regexp.MustCompile(`^(client_ip$|(http|header|query|cookie|vars)\.)`)
	// ephemeral matches placeholders that change with each request or connection.
	ephemeral = regexp.MustCompile(`\{http\.request\.(remote|remote\.port|uuid)\}`)
)

// Lint implements [policy.Linter].
func (l *RateLimit) Lint(where policy.LintContext) (warnings []string) {
	const constant = "counts all clients together, because by is a constant: "
	switch {
	case l.By == "", l.By == "all", strings.Contains(l.By, "{") && strings.Contains(l.By, "}"):
	case barePlaceholder.MatchString(l.By):
		warnings = append(warnings, constant+"write {"+l.By+"}")
	default:
		warnings = append(
			warnings, constant+`write "{client_ip}" to count by address, remove by to count by user, or write all`,
		)
	}
	site := l.env == nil || l.env.Site
	if site {
		warnings = append(warnings, options.SiteWarnings(&slidingWindow{l.Window})...)
	} else {
		warnings = append(warnings, l.warnings...)
	}
	for _, name := range options.UnknownPlaceholders(l.By) {
		if params := resource.PathParams(name); !site && len(params) > 0 {
			if where.Routed == nil { // a route has its own warning
				warnings = append(warnings, fmt.Sprintf(
					"ignores %s in by on routes without the parameter {%s}: put it on the routes, with a name to share the counters",
					name,
					params[0],
				))
			}
			continue
		}
		if options.CheckPlaceholders(options.ExpandShorthands(name)) == nil { // a site can define others
			warnings = append(warnings, fmt.Sprintf(
				"ignores %s in by, because no request sets it: check its spelling", name,
			))
		}
		if name == "{ip}" || name == "{user}" {
			warnings = append(warnings, fmt.Sprintf(
				"ignores %s in by unless the site defines it: write {client_ip} or {http.auth.user.id}", name,
			))
		}
	}
	if name := ephemeral.FindString(options.ExpandShorthands(l.By)); name != "" {
		warnings = append(warnings, fmt.Sprintf(
			"does not limit clients, because %s changes with each connection: write {client_ip}", name,
		))
	}
	if strings.Contains(l.By, "{"+userID+"}") && strings.Contains(l.By, "{http.auth.user.plan}") && l.Period != "" {
		warnings = append(
			warnings,
			"forgets a user's usage when the plan changes, because by has the plan: remove it, and set limits with plans",
		)
	}
	for _, plan := range slices.Sorted(maps.Keys(l.Plans)) {
		if plan == "" || strings.ContainsAny(plan, "*,") {
			warnings = append(warnings, fmt.Sprintf(
				"compares plans with %q literally: list each plan; limit applies to all others", plan,
			))
		}
	}
	return warnings
}

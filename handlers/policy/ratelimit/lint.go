package ratelimit

import (
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Lint implements [policy.Linter].
func (l *RateLimit) Lint(where policy.LintContext) []string { return l.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (l *RateLimit) Findings(where policy.LintContext) lint.Findings {
	isSiteDirective := l.env == nil || l.env.Site
	windowWarnings := l.warnings
	if isSiteDirective {
		windowWarnings = options.SiteWarnings(&slidingWindow{l.Window})
	}
	return slices.Concat(windowWarnings, lint.RateLimit{
		By:                l.By,
		Unset:             options.UnsetPlaceholders(policyinfo.ReadsOf(l.By)),
		Plans:             slices.Sorted(maps.Keys(l.Plans)),
		HasCalendarWindow: l.Period != "",
		Named:             l.Name != "",
		Place:             lint.Place{Site: isSiteDirective, HasRouteForPath: where.Routed},
	}.Findings())
}

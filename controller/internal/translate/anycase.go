package translate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// rankByLength returns the start of a rank above those of expressions and prefixes. Longer texts come first. A rank is
// a string that orders the matches with the same host and pattern: the lowest wins.
func rankByLength(text string) string {
	return fmt.Sprintf("%s%04d", rankExact, max(9999-len(text), 0))
}

// startCondition returns the condition that replaces an invalid case-insensitive expression: a test of its literal
// start. Other matches need none, because their pattern already has their literal start.
func (m *match) startCondition() string {
	if m.anyCaseStart == "" {
		return ""
	}
	return fmt.Sprintf("path_regexp(%q)", "(?i)^"+literalBraces.Replace(regexp.QuoteMeta(m.anyCaseStart)))
}

// addCopiesForOtherCases makes case-insensitive expressions take effect in every letter case. DGate's patterns are
// case-sensitive, so a request for /ADMIN misses /admin* and matches a shorter pattern, such as /*. Each such pattern
// therefore gets a copy of the expression's draft (a route before precedence is settled), ranked ahead of that
// pattern's own rules.
func (g *gateway) addCopiesForOtherCases() {
	if !slices.ContainsFunc(g.drafts, func(c *routeDraft) bool { return c.anyCaseStart != "" }) {
		return
	}

	patternsByHost := map[string][]string{}
	for _, c := range g.drafts {
		for _, host := range c.hosts {
			patternsByHost[host] = append(patternsByHost[host], c.patterns...)
		}
	}

	for _, c := range g.drafts {
		if c.anyCaseStart == "" {
			continue
		}
		start := strings.ToLower(literalPattern(c.anyCaseStart))
		shorter := []string{"/*"}
		for _, host := range c.hosts {
			for _, pattern := range patternsByHost[host] {
				prefix, isPrefixPattern := strings.CutSuffix(pattern, "*")
				if isPrefixPattern && strings.HasPrefix(start, strings.ToLower(prefix)) {
					shorter = appendUnique(shorter, pattern)
				}
			}
		}

		other := *c
		other.rank = rankByLength(start) + c.rank
		// The original draft already covers its own pattern.
		other.patterns = slices.DeleteFunc(shorter, func(pattern string) bool { return pattern == c.patterns[0] })
		if len(other.patterns) > 0 {
			g.drafts = append(g.drafts, &other)
		}
	}
}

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

// prefixCondition returns the condition that replaces an invalid case-insensitive expression: a test of its literal
// start. Other matches need none, because their pattern already has their literal start.
func (m *match) prefixCondition() string {
	if m.caseInsensitivePrefix == "" {
		return ""
	}
	return fmt.Sprintf("path_regexp(%q)", "(?i)^"+literalBraces.Replace(regexp.QuoteMeta(m.caseInsensitivePrefix)))
}

// copyDraftsForOtherCases makes case-insensitive path expressions take effect in every letter case. It works on drafts,
// which are routes whose precedence is not settled yet.
//
// The expression (?i)/admin.* has the pattern /admin*. DGate's patterns are case-sensitive, so a request for /ADMIN
// misses that pattern and matches a shorter one, such as /*. The expression's draft is therefore copied to each shorter
// pattern, where it ranks ahead of the pattern's own rules.
func (g *gateway) copyDraftsForOtherCases() {
	if !slices.ContainsFunc(g.drafts, func(draft *routeDraft) bool { return draft.caseInsensitivePrefix != "" }) {
		return
	}

	patternsByHost := map[string][]string{}
	for _, draft := range g.drafts {
		for _, host := range draft.hosts {
			patternsByHost[host] = append(patternsByHost[host], draft.patterns...)
		}
	}

	for _, draft := range g.drafts {
		if draft.caseInsensitivePrefix == "" {
			continue
		}

		lowerPrefix := strings.ToLower(literalPattern(draft.caseInsensitivePrefix))
		patterns := patternsCovering(lowerPrefix, draft.hosts, patternsByHost)
		// The original draft already covers its own pattern.
		patterns = slices.DeleteFunc(patterns, func(pattern string) bool { return pattern == draft.patterns[0] })
		if len(patterns) == 0 {
			continue
		}

		copied := *draft
		copied.rank = rankByLength(lowerPrefix) + draft.rank
		copied.patterns = patterns
		g.drafts = append(g.drafts, &copied)
	}
}

// patternsCovering returns "/*" and those prefix patterns of hosts that match lowerPrefix in some letter case.
func patternsCovering(lowerPrefix string, hosts []string, patternsByHost map[string][]string) []string {
	covering := []string{"/*"}
	for _, host := range hosts {
		for _, pattern := range patternsByHost[host] {
			prefix, isPrefixPattern := strings.CutSuffix(pattern, "*")
			if isPrefixPattern && strings.HasPrefix(lowerPrefix, strings.ToLower(prefix)) {
				covering = appendUnique(covering, pattern)
			}
		}
	}
	return covering
}

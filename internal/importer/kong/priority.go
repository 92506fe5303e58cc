package kong

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Kong prefers the route with the most criteria, then regular expressions, then the longest prefix; that order is a
// match's rank. The gateway prefers the most specific host, then the most specific pattern. Where the two can disagree,
// the route that loses in Kong gets a condition that excludes the requests of the winner. A match is shadowed if other
// matches take all of its requests, and guarded if a step admits only some of its clients.

// demotedRank is the rank of a match that responds 501 only to requests that no other route takes.
const demotedRank = -1

// prioritize makes the gateway choose the same match as Kong for every request.
func (c *converter) prioritize(matches []*match) {
	for _, m := range matches {
		if m.whyInexact != nil && !m.guarded {
			// The match could not be converted exactly, and responds with 501. Without a guard it protects nothing, so
			// it need not take requests from routes that work.
			m.rank = rank{expression: demotedRank}
		}
	}

	// Kong leaves ties to chance. Of two that match alike, a guarded route wins here, then the first in the file.
	ordered := slices.Clone(matches)
	slices.SortStableFunc(ordered, func(a, b *match) int {
		return cmp.Or(b.rank.compare(a.rank), cmp.Compare(boolToInt(b.guarded), boolToInt(a.guarded)))
	})

	rivals := findRivals(ordered)
	for i, m := range ordered {
		c.resolveRivals(m, rivalsInOrder(ordered, rivals[i]))

		if len(m.when()) > resource.MaxConditionLength {
			c.addError(
				m.route.startLine,
				"%s overlaps too many routes that take precedence in Kong; give it more specific paths or hosts",
				m.route.label,
			)
		}
	}
}

// rivalsInOrder returns the matches at the given indexes of ordered, each once and in their order there.
func rivalsInOrder(ordered []*match, indexes []int) (rivals []*match) {
	for _, i := range slices.Compact(slices.Sorted(slices.Values(indexes))) {
		rivals = append(rivals, ordered[i])
	}
	return rivals
}

// resolveRivals changes m so that the gateway prefers each of winners to it wherever Kong does.
func (c *converter) resolveRivals(m *match, winners []*match) {
	const byCondition = true
	var winnersIfConditional []*match
	for _, winner := range winners {
		switch {
		case !mustLoseTo(m, winner): // nothing to do
		case isTriedFirst(winner, m):
			m.excludeEncoded(winner, winner.path.needsCondition) // the gateway agrees with Kong already
		case sameHostClass(winner, m) && samePattern(winner, m) &&
			(winner.path.needsCondition || winner.conditions != nil):
			m.excludeEncoded(winner, byCondition)
			// Routes with conditions are tried in order of name, and before the one without. So m needs to exclude the
			// winner only if it has a condition itself.
			winnersIfConditional = append(winnersIfConditional, winner)
		default:
			m.excludeEncoded(winner, byCondition)
			c.yieldTo(m, winner)
		}
	}

	if m.when() != "" {
		for _, winner := range winnersIfConditional {
			c.yieldTo(m, winner)
		}
	}
}

// mustLoseTo reports whether it matters that winner, which comes first in Kong's order, takes requests from m.
func mustLoseTo(m, winner *match) bool {
	if m.isShadowed || winner.isShadowed || !mayOverlap(winner, m) {
		return false // they share no request
	}
	if winner.rank == m.rank && !matchAlike(winner, m) {
		return false // Kong may pick either
	}
	return !servesAlike(winner, m) || samePattern(winner, m)
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// findRivals returns, for each match, the indexes of the earlier ones whose literal prefix and hosts allow a common
// request.
func findRivals(ordered []*match) [][]int {
	index := newPrefixIndex(ordered)
	rivals := make([][]int, len(ordered))
	for i, m := range ordered {
		for _, j := range index.lookUp(m) {
			other := ordered[j]
			earlierTwin := j < i && other.rank == m.rank && samePattern(other, m)
			// Matches of equal rank compete only if they have the same pattern and conditions.
			if other.rank != m.rank || (earlierTwin && slices.Equal(other.conditions, m.conditions)) {
				rivals[max(i, j)] = append(rivals[max(i, j)], min(i, j))
			}
		}
	}
	return rivals
}

// prefixIndex holds the indexes of matches by their host and literal prefix. A match with only exact hosts is listed
// under each of them and under someHostKey. Any other is under anyHostKey.
type prefixIndex map[hostAndPrefix][]int

type hostAndPrefix struct{ host, literalPrefix string }

const anyHostKey, someHostKey = "*", ""

func newPrefixIndex(matches []*match) prefixIndex {
	index := prefixIndex{}
	for i, m := range matches {
		hosts := []string{anyHostKey}
		if hasOnlyExactHosts(m) {
			hosts = append([]string{someHostKey}, m.hosts...)
		}
		for _, host := range hosts {
			key := hostAndPrefix{host: host, literalPrefix: m.path.literalPrefix}
			index[key] = append(index[key], i)
		}
	}
	return index
}

// lookUp returns the indexes of the matches that may share a host with m, and whose literal prefix is a prefix of that
// of m. Of two overlapping matches, the one with the longer literal therefore finds the other.
func (index prefixIndex) lookUp(m *match) (found []int) {
	hosts := []string{anyHostKey, someHostKey}
	if hasOnlyExactHosts(m) {
		hosts = append([]string{anyHostKey}, m.hosts...)
	}
	literal := m.path.literalPrefix
	for end := 1; end <= len(literal); end++ {
		for _, host := range hosts {
			found = append(found, index[hostAndPrefix{host: host, literalPrefix: literal[:end]}]...)
		}
	}
	return found
}

func hasOnlyExactHosts(m *match) bool {
	low, _ := hostClasses(m)
	return low == exactHost
}

// matchAlike reports whether two matches test the path in the same way, and have the same conditions.
func matchAlike(a, b *match) bool {
	return samePattern(a, b) && a.path.condition == b.path.condition && slices.Equal(a.conditions, b.conditions)
}

// servesAlike reports whether it makes no difference to a request that m serves it instead of winner.
func servesAlike(winner, m *match) bool {
	return winner.chain == m.chain && !m.stripsPath && m.upstreamPath == nil
}

// mayOverlap reports whether a request may match both a and b, given that the literal of one is a prefix of the
// other's.
func mayOverlap(a, b *match) bool {
	endsBefore := func(x, y *match) bool { return x.path.exact && len(x.path.literalPrefix) < len(y.path.literalPrefix) }
	if endsBefore(a, b) || endsBefore(b, a) {
		return false
	}

	if a.methods != nil && b.methods != nil &&
		!slices.ContainsFunc(a.methods, func(m string) bool { return slices.Contains(b.methods, m) }) {
		return false
	}
	return a.hosts == nil || b.hosts == nil ||
		slices.ContainsFunc(a.hosts, func(host string) bool { return coversHost(b.hosts, host) }) ||
		slices.ContainsFunc(b.hosts, func(host string) bool { return coversHost(a.hosts, host) })
}

// patternsOverlap reports whether a path may match the patterns of both a and b. It also returns true if the search
// takes too long.
func patternsOverlap(a, b *match) bool {
	budget := overlap.Budget(100_000)
	sets := [2]*overlap.Set{
		overlap.PathsOf(resource.ParsePattern(a.path.pattern)), overlap.PathsOf(resource.ParsePattern(b.path.pattern)),
	}
	example, found := overlap.FindExample(sets[0], sets[1], &budget, func(string) *overlap.Set { return nil })
	return budget.Exhausted() || (found && a.path.mayMatch(example) && b.path.mayMatch(example))
}

// coversHost reports whether hosts, which are nil for any host, include host, directly or by a wildcard.
func coversHost(hosts []string, host string) bool {
	return hosts == nil || slices.ContainsFunc(hosts, func(h string) bool {
		return h == host || (strings.HasPrefix(h, "*") && strings.HasSuffix(host, h[1:]))
	})
}

// The classes of hosts, in the gateway's order of precedence.
const (
	noHost = iota
	wildcardHost
	exactHost
)

// hostClasses returns the lowest and the highest class among the hosts of a match.
func hostClasses(m *match) (low, high int) {
	if m.hosts == nil {
		return noHost, noHost
	}

	low = exactHost
	for _, host := range m.hosts {
		class := exactHost
		if strings.HasPrefix(host, "*") {
			class = wildcardHost
		}
		low = min(low, class)
		high = max(high, class)
	}
	return low, high
}

// sameHostClass reports whether hosts never decide between two matches.
func sameHostClass(a, b *match) bool {
	lowA, _ := hostClasses(a)
	lowB, _ := hostClasses(b)
	return (lowA == exactHost && lowB == exactHost) || slices.Equal(a.hosts, b.hosts)
}

// samePattern reports whether two matches have the same pattern, apart from the names of parameters.
func samePattern(a, b *match) bool {
	if a.path.pattern == b.path.pattern {
		return true
	}
	bothRegexps := a.path.regexp != "" && b.path.regexp != ""
	return bothRegexps && a.path.literalPrefix == b.path.literalPrefix &&
		resource.ParsePattern(a.path.pattern).Equivalent(resource.ParsePattern(b.path.pattern))
}

// isTriedFirst reports whether the gateway is certain to try a before b.
func isTriedFirst(a, b *match) bool {
	low, _ := hostClasses(a)
	if _, high := hostClasses(b); low > high {
		return true
	}

	longerPrefix := len(a.path.literalPrefix) > len(b.path.literalPrefix)
	narrowerRest := a.path.literalPrefix == b.path.literalPrefix && !a.path.isPlainWildcard() &&
		b.path.isPlainWildcard()
	return sameHostClass(a, b) && (longerPrefix || narrowerRest)
}

// extraConditions returns the conditions on the path, the host and the rest of a request that winner requires and m
// does not. Methods are not included.
func extraConditions(winner, m *match) (required []string) {
	impliesPath := winner.path.isPrefix() && strings.HasPrefix(m.path.literalPrefix, winner.path.literalPrefix)
	if !impliesPath && winner.path.condition != m.path.condition {
		required = append(required, winner.path.condition)
	}

	isOutsideWinner := func(host string) bool { return !coversHost(winner.hosts, host) }
	if winner.hosts != nil && (m.hosts == nil || slices.ContainsFunc(m.hosts, isOutsideWinner)) {
		required = append(required, hostTest("{host}", winner.hosts))
	}

	for _, condition := range winner.conditions {
		if !slices.Contains(m.conditions, condition) {
			required = append(required, condition)
		}
	}
	return required
}

// yieldTo changes m so that it leaves to the winner all requests that both match: it drops m altogether (shadowed),
// removes methods, or adds an exclusion. It reports the cases that a user may not expect.
func (c *converter) yieldTo(m, winner *match) {
	required := extraConditions(winner, m)
	switch {
	case winner.whyInexact != nil && required == nil && winner.methods == nil:
		// The winner could not be converted exactly, so in Kong it may take fewer requests.
		m.isShadowed = true
		c.report(
			Omitted, m.route.startLine, "%s is left out for %s, because route %s may take its requests", m.route.label,
			m.path.pattern, winner.route.name,
		)
		return
	case required == nil && winner.methods == nil: // the winner takes all of m's requests
		m.isShadowed = true
	case required == nil && m.methods != nil: // only the methods differ
		m.methods = slices.DeleteFunc(slices.Clone(m.methods), func(method string) bool {
			return slices.Contains(winner.methods, method)
		})
		m.isShadowed = len(m.methods) == 0
	default:
		if winner.methods != nil {
			required = append(required, "method("+quoteAll(winner.methods)+")")
		}
		m.exclude(and(required...))
	}
	c.reportYield(m, winner)
}

// reportYield tells the user if m is left out in favor of winner, or loses requests to a winner without a guard.
func (c *converter) reportYield(m, winner *match) {
	switch {
	case m.chain == winner.chain: // both run the same steps, so there is nothing to report
	case m.isShadowed && m.rank.expression == demotedRank:
		c.report(
			Omitted,
			m.route.startLine,
			"%s is left out for %s; route %s gets its requests",
			m.route.label,
			m.path.pattern,
			winner.route.name,
		)
	case m.isShadowed && winner.rank == m.rank:
		c.report(
			Differs, m.route.startLine,
			"%s is left out for %s, because route %s matches the same requests; Kong would use either", m.route.label,
			m.path.pattern, winner.route.name,
		)
	case m.isShadowed:
		c.report(
			Differs, m.route.startLine, "%s is left out for %s, because route %s takes all its requests in Kong",
			m.route.label, m.path.pattern, winner.route.name,
		)
	case m.guarded && !winner.guarded && patternsOverlap(m, winner):
		c.report(
			Differs, m.route.startLine, "route %s has no guard and takes requests from the guarded %s, as in Kong",
			winner.route.name, m.route.label,
		)
	}
}

// exclude keeps the match from taking the requests for which condition holds.
func (m *match) exclude(condition string) {
	if exclusion := not(condition); !slices.Contains(m.exclusions, exclusion) {
		m.exclusions = append(m.exclusions, exclusion)
	}
}

// excludeEncoded keeps m from taking the requests that a guarded winner misses because of percent-encoding; see
// [pathRule.encodedOnlyChars]. byCondition says that the winner is selected by its path condition. Its pattern, unlike
// that condition, does not miss an encoded slash.
func (m *match) excludeEncoded(winner *match, byCondition bool) {
	var escapes []string
	for _, r := range winner.path.encodedOnlyChars {
		if byCondition || r != '/' {
			escapes = append(escapes, strconv.FormatInt(int64(r), 16))
		}
	}

	mayAvoidGuard := winner.guarded && winner.chain != m.chain
	if mayAvoidGuard && escapes != nil && winner.path.condition != m.path.condition {
		hasPrefix := prefixRule(winner.path.literalPrefix).condition
		hasEscape := "{uri}.matches('(?i)^[^?]*%(" + strings.Join(escapes, "|") + ")')"
		m.exclude(and(hasPrefix, hasEscape))
	}
}

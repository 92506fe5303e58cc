// Package hosts finds the best of many patterns that match a host.
package hosts

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Index finds, among many patterns, the best one that matches a host. It never changes.
//
// Exact names, suffixes and prefixes are looked up without scanning, however many there are. Substrings and regular
// expressions are tried one after the other, best first, until no better one is left.
type Index struct {
	exact    map[string]int
	prefixes affixes
	suffixes affixes  // with their bytes reversed
	scanned  []Ranked // substrings and regular expressions, best first
	anyRank  int      // the best rank of the pattern "*"
}

// Ranked is a pattern with its rank. A lower rank is better.
type Ranked struct {
	resource.HostPattern
	// Rank is 0 or more.
	Rank int
}

// unranked is the largest int, and stands for no match.
const unranked = int(^uint(0) >> 1)

// NewIndex makes an index of patterns.
func NewIndex(patterns []Ranked) *Index {
	x := &Index{exact: map[string]int{}, anyRank: unranked}
	prefixes := map[string]int{}
	suffixes := map[string]int{}
	for _, p := range patterns {
		switch p.Form {
		case resource.HostExact:
			keepBestRank(x.exact, p.Text, p.Rank)
		case resource.HostPrefix:
			keepBestRank(prefixes, p.Text, p.Rank)
		case resource.HostSuffix:
			keepBestRank(suffixes, reversed(p.Text), p.Rank)
		case resource.HostAny:
			x.anyRank = min(x.anyRank, p.Rank)
		default:
			x.scanned = append(x.scanned, p)
		}
	}

	x.prefixes = newAffixes(prefixes)
	x.suffixes = newAffixes(suffixes)
	slices.SortStableFunc(x.scanned, func(a, b Ranked) int { return cmp.Compare(a.Rank, b.Rank) })
	return x
}

// keepBestRank stores the rank of a text, unless it already has a better one.
func keepBestRank(ranks map[string]int, text string, rank int) {
	if known, ok := ranks[text]; !ok || rank < known {
		ranks[text] = rank
	}
}

// Find returns the best rank of the patterns that match a host, which must be in the form of [resource.CanonicalHost].
func (x *Index) Find(host string) (rank int, ok bool) {
	best := x.anyRank
	if rank, ok := x.exact[host]; ok {
		best = min(best, rank)
	}
	best = min(best, x.prefixes.find(host))
	if len(x.suffixes) > 0 {
		best = min(best, x.suffixes.find(reversed(host)))
	}

	for _, p := range x.scanned {
		if p.Rank >= best {
			break
		}
		if p.Match(host) {
			best = p.Rank
		}
	}
	return best, best != unranked
}

// reversed returns the bytes of s in reverse order. Of a very long s, it keeps only the end.
func reversed(s string) string {
	if len(s) > resource.MaxHost {
		s = s[len(s)-resource.MaxHost-1:] // longer than any pattern
	}

	var buf [resource.MaxHost + 1]byte
	b := append(buf[:0], s...)
	slices.Reverse(b)
	return string(b)
}

// affixes is a sorted list of prefixes. Suffixes are stored as the prefixes of reversed texts.
type affixes []affix

type affix struct {
	text string
	rank int // the best rank of this prefix and its ancestors
	// parent is the index of the longest other prefix that this one begins with, or -1.
	parent int
}

func newAffixes(ranks map[string]int) affixes {
	all := make(affixes, 0, len(ranks))
	for _, text := range slices.Sorted(maps.Keys(ranks)) {
		parent := len(all) - 1 // the parent is the previous entry, or one of its ancestors
		for parent >= 0 && !strings.HasPrefix(text, all[parent].text) {
			parent = all[parent].parent
		}

		rank := ranks[text]
		if parent >= 0 {
			rank = min(rank, all[parent].rank)
		}
		all = append(all, affix{text: text, rank: rank, parent: parent})
	}
	return all
}

// find returns the best rank of the prefixes that a text begins with, or unranked. They are all among the last entry
// that sorts at or before the text and its ancestors, because everything that sorts between a prefix and a text that
// begins with it also begins with it.
func (a affixes) find(text string) int {
	i, found := slices.BinarySearchFunc(a, text, func(e affix, text string) int {
		return strings.Compare(e.text, text)
	})
	if !found {
		i--
	}
	if i < 0 {
		return unranked
	}

	common := commonPrefixLen(a[i].text, text)
	for i >= 0 && len(a[i].text) > common {
		i = a[i].parent
	}
	if i < 0 {
		return unranked
	}
	return a[i].rank
}

// commonPrefixLen returns the length of the common prefix of two texts, in bytes.
func commonPrefixLen(a, b string) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

package resource

import "strings"

// SuggestionSuffix returns the end of an error message about an unknown word. It names the candidate that was probably
// meant, or else lists all candidates after listIntro, such as "the kinds are".
func SuggestionSuffix(word, listIntro string, candidates []string) string {
	if best := ClosestMatch(word, candidates); best != "" {
		return "; did you mean " + best + "?"
	}
	if len(candidates) == 0 {
		return "; there are none"
	}
	return "; " + listIntro + " " + strings.Join(candidates, ", ")
}

// ClosestMatch returns the candidate that differs least from word, or "" if none is close enough to have been meant.
func ClosestMatch(word string, candidates []string) string {
	if len(word) > MaxNameLength {
		return ""
	}

	best := ""
	limit := len(word)/3 + 2 // the distance that a better candidate must stay below
	for _, c := range candidates {
		if distance := EditDistance(strings.ToLower(word), strings.ToLower(c)); distance < limit {
			best = c
			limit = distance
		}
	}
	return best
}

// EditDistance is the Levenshtein distance of two short words.
func EditDistance(a, b string) int {
	// While a[i] is processed, previous[j] is the distance between a[:i] and b[:j], and current[j] is that for a[:i+1].
	previous := make([]int, len(b)+1)
	current := make([]int, len(b)+1)
	for j := range previous {
		previous[j] = j
	}

	for i := range len(a) {
		current[0] = i + 1
		for j := range len(b) {
			substitution := previous[j]
			if a[i] != b[j] {
				substitution++
			}
			deletion := previous[j+1] + 1
			insertion := current[j] + 1
			current[j+1] = min(substitution, deletion, insertion)
		}
		previous, current = current, previous
	}
	return previous[len(b)]
}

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
		if distance := editDistance(strings.ToLower(word), strings.ToLower(c)); distance < limit {
			best = c
			limit = distance
		}
	}
	return best
}

// editDistance is the Levenshtein distance of two short words.
func editDistance(a, b string) int {
	// Only one row of the table is kept, and overwritten from left to right.
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		// diagonal is the distance of the two prefixes without a[i] and b[j].
		for j := range len(b) {
			substitutionCost := diagonal
			if a[i] != b[j] {
				substitutionCost++
			}
			diagonal = row[j+1]
			// Take the cheapest of a substitution, a deletion and an insertion.
			row[j+1] = min(substitutionCost, diagonal+1, row[j]+1)
		}
	}
	return row[len(b)]
}

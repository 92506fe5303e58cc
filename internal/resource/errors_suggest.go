package resource

import "strings"

// Hint completes an error about an unknown word: it names the candidate that was probably meant, or
// all of them after the words all, as in "the kinds are".
func Hint(word, listIntro string, candidates []string) string {
	if best := Nearest(word, candidates); best != "" {
		return "; did you mean " + best + "?"
	}
	if len(candidates) == 0 {
		return "; there are none"
	}
	return "; " + listIntro + " " + strings.Join(candidates, ", ")
}

// Nearest picks the candidate that differs least from word, or "" if none is near enough to be
// what somebody meant.
func Nearest(word string, candidates []string) string {
	if len(word) > MaxNameLength {
		return ""
	}

	best := ""
	limit := len(word)/3 + 2 // the distance that a better candidate must stay below
	for _, c := range candidates {
		if d := editDistance(strings.ToLower(word), strings.ToLower(c)); d < limit {
			best = c
			limit = d
		}
	}
	return best
}

// editDistance is the Levenshtein distance of two short words.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, diagonal+1, row[j]+1)
		}
	}
	return row[len(b)]
}

package resource

import "strings"

// SplitList separates words between commas, without the space around them. A comma in braces, as in
// /a/{id:[0-9]{1,3}}, is part of its word.
func SplitList(text string) []string {
	var words []string
	depth := 0
	begin := 0
	for i, c := range text {
		switch {
		case c == '{':
			depth++
		case c == '}':
			depth--
		case c == ',' && depth == 0:
			words = append(words, strings.TrimSpace(text[begin:i]))
			begin = i + 1
		}
	}
	if depth != 0 { // no braces that belong together
		words = strings.Split(text, ",")
		for i := range words {
			words[i] = strings.TrimSpace(words[i])
		}
		return words
	}
	return append(words, strings.TrimSpace(text[begin:]))
}

package resource

import "strings"

// SplitList splits text at commas, and trims the space around the items. A comma in braces, as in /a/{id:[0-9]{1,3}},
// is part of its item.
func SplitList(text string) []string {
	var items []string
	depth := 0
	start := 0
	for i, c := range text {
		switch {
		case c == '{':
			depth++
		case c == '}':
			depth--
		case c == ',' && depth == 0:
			items = append(items, strings.TrimSpace(text[start:i]))
			start = i + 1
		}
	}

	if depth != 0 { // unbalanced braces protect no commas
		items = strings.Split(text, ",")
		for i := range items {
			items[i] = strings.TrimSpace(items[i])
		}
		return items
	}
	return append(items, strings.TrimSpace(text[start:]))
}

package text

import (
	"fmt"
	"slices"
	"strings"
)

// Truncate returns s if it has at most limit bytes, and otherwise its [Prefix] and an ellipsis.
func Truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return Prefix(s, limit) + "…"
}

// Prefix returns the first limit bytes of s without invalid UTF-8, such as a character that was cut in two.
func Prefix(s string, limit int) string {
	return strings.ToValidUTF8(s[:min(len(s), limit)], "")
}

// JoinFirst joins up to limit names with commas, and says how many more there are.
func JoinFirst(names []string, limit int) string {
	if more := len(names) - limit; more > 0 {
		names = append(slices.Clone(names[:limit]), fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

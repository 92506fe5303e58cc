package request

import "strings"

// NormalizeBrackets returns the name of a query or form field as Express 4 reads it: [a][b] and a[b]c are both a[b].
func NormalizeBrackets(name string) string {
	end := strings.LastIndexByte(name, ']')
	switch {
	case end < 0:
		return name
	case name[0] == '[':
		return strings.Replace(name[1:end+1], "]", "", 1)
	}
	return name[:end+1]
}

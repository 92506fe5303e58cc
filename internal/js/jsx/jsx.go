// Package jsx selects esbuild's JSX runtime from the pragma comments in a file.
package jsx

import (
	"regexp"
	"strings"
)

var pragma = regexp.MustCompile(`@jsx(ImportSource)?\s+\S`)

// RuntimePragma returns a @jsxRuntime pragma to append to code, or "" if none is needed. esbuild needs this pragma to
// honor /** @jsx h */ or /** @jsxImportSource preact */.
func RuntimePragma(code string) string {
	if !strings.Contains(code, "@jsx") || strings.Contains(code, "@jsxRuntime") {
		return ""
	}
	switch m := pragma.FindStringSubmatch(code); {
	case m == nil:
		return ""
	case m[1] == "": // "@jsx h", without ImportSource
		return "\n/** @jsxRuntime classic */"
	}
	return "\n/** @jsxRuntime automatic */"
}

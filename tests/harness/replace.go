package harness

import (
	"fmt"
	"strings"
)

// Replace replaces the first occurrence of old in a Caddyfile or another text. It panics if there is none, because the
// test would then pass with a configuration that it does not mean.
func Replace(text, old, replacement string) string {
	if !strings.Contains(text, old) {
		panic(fmt.Sprintf("harness: %q does not occur in:\n%s", old, text))
	}
	return strings.Replace(text, old, replacement, 1)
}

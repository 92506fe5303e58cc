package cli_test

import (
	"strings"
	"testing"
)

func TestOutputHasNoControls(t *testing.T) {
	sh := newShell(t, map[string]string{"r.yaml": `routes: [{name: r, "a\e[2J\u202e": 1}]`})
	sh.mustRun(t, "collection create c", "document create d collection=c data=a\u202eb\u2066c")
	for _, line := range []string{
		"document list collection=c -o table", "apply -f FILES/r.yaml", "route create r a\x1b[2J=1",
	} {
		got := sh.run(t, line)
		if all := got.Stdout + got.Stderr; strings.ContainsAny(all, "\x1b\u202e\u2066") ||
			!strings.Contains(all, "a\ufffd") {
			t.Errorf("%q prints %q", line, all)
		}
	}
}

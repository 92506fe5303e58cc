package command

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

// TestNothingToTest: the error says why.
func TestNothingToTest(t *testing.T) {
	dir := t.TempDir()
	for name, code := range map[string]string{
		"hello.ts":      `export const x = 1;`,
		"hello.test.ts": `import { test } from "dgate/test"; test("hello", () => {});`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for _, test := range []struct{ name, filter, want string }{
		{"hello.test.ts", "nope", `no tests were found whose names contain "nope"`},
		{"hello.ts", "", "no tests were found in DIR/hello.ts: they belong in DIR/hello.test.ts"},
		{"nothere.test.ts", "", "DIR/nothere.test.ts: no such file or directory"},
	} {
		cmd := new(cobra.Command)
		cmd.SetContext(t.Context())
		cmd.SetOut(io.Discard)
		err := testOptions{
			Timeout: time.Minute, Filter: test.filter,
		}.run(cmd, []string{filepath.Join(dir, test.name)})
		if want := strings.ReplaceAll(test.want, "DIR", dir); err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", test.name, err, want)
		}
	}
}

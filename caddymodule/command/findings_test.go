package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
)

// The output of check goes to the logs of pipelines, so it quotes no file that may hold a secret, valid or not.
func TestExcerptsHideSecrets(t *testing.T) {
	for text, quoted := range map[string]bool{
		"routes:\n  - {name: planted, use: [jwt: {secret: a}]}\n":    true,
		"secrets:\n  - {name: a, data: planted}\n":                   false,
		"secrets: [{name: a,\n  dta: planted\n":                      false,
		"{\"domains\" :\n[{\"key\": \"planted\"}]}":                  false,
		"secret: # comment\n  - {name: a, data: planted}\n":          false,
		"tokens:\n  - {name: a, value: planted}\n":                   false,
		"k\x00e\x00y\x00s\x00:\x00\n  - {name: a, value: planted}\n": false,
	} {
		f := finding{Level: "error", File: filepath.Join(t.TempDir(), "a.yaml"), Line: 2, Message: "is wrong"}
		if err := os.WriteFile(f.File, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		f.writeWithExcerpt(&out, codeframe.Style{})
		if strings.Contains(out.String(), "planted") != quoted ||
			!strings.Contains(out.String(), "a.yaml:2: is wrong") {
			t.Errorf("%q gives:\n%s", text, &out)
		}
	}
}

func TestManyFindings(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f.yaml")
	if err := os.WriteFile(name, []byte("routes: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	all := make([]finding, 2*maxExcerpts)
	for i := range all {
		all[i] = finding{Level: "warning", File: name, Line: 1, Message: "odd"}
	}
	var out strings.Builder
	writeFindings(&out, styleOf(&out), all)
	messages, excerpts := strings.Count(out.String(), ": odd\n"), strings.Count(out.String(), "routes: []")
	if messages != len(all) || excerpts != maxExcerpts {
		t.Errorf("%d messages and %d excerpts", messages, excerpts)
	}
}

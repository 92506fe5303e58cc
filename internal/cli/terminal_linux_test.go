package cli_test

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli"
)

func TestTablesOnTerminal(t *testing.T) {
	sh := newShell(t, nil)
	sh.run(t, "service create s urls=http://a.test requestTimeout=2m connectTimeout=1500ms")
	sh.run(
		t, `route create r paths=/r methods=GET service=s use:=[{"cache":{"ttl":"1h"}},{"caddy":"abort","guard":true}]`,
	)

	sh.mustRun(t, "token create t role=read")
	for _, tt := range []struct{ line, terminal, pipe string }{
		{"service list", " 2m", `"requestTimeout": 120000000000`},
		{"service list -o table", " 1.5s", " 2m0s"},
		{"service list -o json", `"requestTimeout"`, `"requestTimeout"`},
		{"service get s", `"requestTimeout"`, `"requestTimeout"`},
		{"route list", " cache", `"ttl": "1h"`},
		{"service get s -o yaml", "requestTimeout: 2m", "requestTimeout: 120000000000"},
		{"service list -o yaml", "connectTimeout: 1.5s", "connectTimeout: 1500000000"},
		{"consumer create ada", `"namespace": "default"`, `"namespace": ""`},
		{"consumer delete ada --dry-run", "; 0 unchanged", "; 0 resources are as listed"},
		{"namespace set default tags=a --dry-run", "DGate added this tag", "default → a\n"},
		{"token set t expiresAt=2999-01-01 --dry-run", "(none) → 2999", "Z → 2999"},
		{"status -o table", " test (n1)", " n1\n"},
		{"status", "NAME  ", `"members"`},
	} {
		terminal, screen := openTerminal(t)
		cli.Program{LookupEnv: emptyEnv}.Run(
			t.Context(), append(strings.Fields(tt.line), "--admin", sh.url), strings.NewReader(""), terminal, terminal,
		)

		shown := screen()
		if !strings.Contains(shown, tt.terminal) {
			t.Errorf("%s on a terminal: want %q:\n%s", tt.line, tt.terminal, shown)
		}
		if strings.Contains(shown, "2m0s") {
			t.Errorf("%s on a terminal shows 2m0s, want it shortened to 2m:\n%s", tt.line, shown)
		}
		if strings.Contains(shown, "guard") {
			t.Errorf("%s on a terminal shows a step's guard option, want it left out:\n%s", tt.line, shown)
		}

		if got := sh.run(t, tt.line).Stdout; !strings.Contains(got, tt.pipe) {
			t.Errorf("%s in a pipe: want %q:\n%s", tt.line, tt.pipe, got)
		}
	}
}

package cli_test

import (
	"io"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli"
)

func TestCreateOnTerminal(t *testing.T) {
	sh := newShell(t, nil)
	for _, tt := range []struct {
		args, answer, stored string
		piped, asks, offers  bool
	}{
		{args: "tags=first", answer: "n", stored: "first", offers: true},
		{args: "tags=declined", answer: "", stored: "first", asks: true},
		{args: "tags=accepted", answer: "y", stored: "accepted", asks: true, offers: true},
		{args: "tags=script", answer: "n", stored: "script", piped: true},
		{args: "--safe-defaults --yes", answer: "n", stored: `"denyByDefault": true`},
		{args: "--safe-defaults -y preserveHost=false", answer: "n", stored: `"preserveHost": false`},
	} {
		terminal, screen := openTerminal(t, tt.answer)
		var stdout io.Writer = terminal
		if tt.piped {
			stdout = io.Discard
		}

		cli.Program{LookupEnv: emptyEnv}.Run(
			t.Context(),
			strings.Fields("namespace create shop --admin "+sh.url+" "+tt.args),
			terminal,
			stdout,
			terminal,
		)

		shown := screen()
		if strings.Contains(shown, "[y/N]") != tt.asks || strings.Contains(shown, "--safe-defaults") != tt.offers {
			t.Errorf("%+v shows:\n%s", tt, shown)
		}
		got := sh.run(t, "namespace get shop").Stdout
		if !strings.Contains(got, tt.stored) ||
			strings.Contains(got, "preserveHost") != strings.Contains(tt.args, "safe") {
			t.Errorf("%+v stores:\n%s", tt, got)
		}
	}
}

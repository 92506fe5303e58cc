package browser

import (
	"errors"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestConsoleShowsSelfCheck(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, harness.Replace(
		consoleFile, "\tdgate\n", "\tdgate {\nencryption_key "+strings.Repeat("a1", 32)+"\n}\n",
	))

	put(t, c, "secret/default/upstream", `{"data": "a value"}`)
	put(t, c, "route/default/ok", `{"paths": ["/ok"], "use": [{"caddy": "respond ok"}]}`)
	if err := errors.Join(c.Write(consoleFile), c.Restart()); err != nil {
		t.Fatal(err)
	}

	p := openConsole(t, b, c.Site)
	p.see(".alerts", "fails its self-check: secrets")
	p.press("nav a", "Cluster")
	p.see("#nodes", "the self-check fails (secrets)")
	p.see(".next", "secret default/upstream cannot be read")
}

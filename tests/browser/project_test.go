package browser

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestProjectIsShown(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	apply := c.Command(t.Context(), "dgate-cli", "apply", "-f", "-")
	apply.Stdin = strings.NewReader("{project: shop, consumers: [{name: ada}]}")
	if out, err := apply.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p := openConsole(t, b, c.Site)
	p.show("#/consumer")
	p.see(".row", "shop")
	p.show("#/consumer/default/ada")
	p.see(".muted", "in project shop")
	p.fill("plan", "gold")
	p.save()
	p.show("#/history")
	p.press(".history-row", "changed consumer")
	p.see("h3", "changed in project shop")
}

package browser

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestOverviewBlamesAShortageOfMemory(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	const options = "\tdgate {\n\t\tlimits {\n\t\t\tmemory 64MiB\n\t\t\ttimeout 5m\n\t\t}\n\t}\n}"
	g := fixture.Start(t, harness.Replace(consoleFile, "\tdgate\n}\n\nhttp://:", options+"\n\nhttp://:"))
	g.ExhaustMemory()

	g.Route("edited", "app", `export const responseModifier = async (ctx, up) => { await up.json(); };`, nil)
	const clients = 5
	if got := g.AtOnce(clients, "/edited", "", "refused"); got["503, Retry-After: 1"] != clients {
		t.Fatalf("the responses are %v, want only 503", got)
	}

	p := openConsole(t, b, g.Site)
	p.see(".tasks .event", "the node is short of memory")

	p.press(".ranking.routes button", "edited")
	p.see(".inspector .reason", "the node is short of memory")
	p.see(".inspector .event", "the node is short of memory")
}

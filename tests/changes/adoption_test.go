package changes

import (
	"path/filepath"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

func TestFilesAdoptCustomer(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Consumer("billing")
	g.Consumer("partner")
	key := g.Consumer("listed")
	g.Put("consumer", "keyless", fixture.Fields{})

	command := func(name, consumers string) []string {
		fixture.WriteFile(t, g.Caddy, "shop.yaml", "project: shop\n"+
			"keys: [{name: listed, consumer: listed, value: "+key+", literal: true}]\n"+
			"consumers: [{name: listed, tags: [staff]}, {name: keyless, tags: [staff]}, "+consumers+"]\n")
		return []string{name, "-f", filepath.Join(g.Dir, "shop.yaml")}
	}

	strictly := func(consumers string) []string { return append(command("apply", consumers), "--strict") }

	for _, billing := range []string{"{name: billing, plan: gold, tags: [staff]}", "{name: billing, plan: pro}"} {
		g.ExpectCLIError("[adopted-consumer]", strictly(billing)...)
		g.ExpectCLIError("adopted-consumer", append(command("deploy", billing), "--rehearse=1s")...)
	}

	// A consumer that is adopted unchanged is the project's own from then on.
	g.CLI(strictly("{name: partner, plan: gold}")...)
	g.CLI(strictly("{name: partner, plan: pro}")...)
}

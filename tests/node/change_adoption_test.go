package node

import (
	"path/filepath"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

const takeoverRefusal = "take over consumer default/billing and change its plan or tags"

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
		g.ExpectCLIError(takeoverRefusal, command("apply", billing)...)
		g.ExpectCLIError(takeoverRefusal, append(command("deploy", billing), "--rehearse=1s")...)
	}

	// A consumer that is adopted unchanged is the project's own from then on.
	g.CLI(strictly("{name: partner, plan: gold}")...)
	g.CLI(strictly("{name: partner, plan: pro}")...)
}

func TestFilesWithoutProjectAdoptCustomer(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	apply := func(text string) []string {
		fixture.WriteFile(t, g.Caddy, "shop.yaml", text)
		return []string{"apply", "-f", filepath.Join(g.Dir, "shop.yaml")}
	}

	// The files' own consumer may have keys and changes from commands.
	g.CLI(apply("consumers: [{name: billing}]")...)
	g.CLI("key", "create", "laptop", "consumer=billing")
	g.CLI("consumer", "set", "billing", "plan=free")
	g.CLI(apply("consumers: [{name: billing, plan: gold, tags: [staff]}]")...)

	// A customer takes the name once it is free.
	g.CLI("key", "delete", "laptop")
	g.CLI("consumer", "delete", "billing")
	key := g.Consumer("billing")
	const staff = "consumers: [{name: billing, tags: [staff]}]\n"
	g.ExpectCLIError(takeoverRefusal, apply(staff)...)

	// Files that list all its keys know who has them.
	g.CLI(apply(staff + "keys: [{name: billing, consumer: billing, value: " + key + ", literal: true}]")...)
}

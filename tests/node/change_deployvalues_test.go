package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// wantValues deploys the shop, and wants it to stop with exactly these values, and then to pass with them.
func (s *shopCopy) wantValues(want ...string) {
	s.T.Helper()
	out, _ := s.deploy("")
	flags := strings.Join(printedAcceptance.FindAllString(out, -1), " ")
	if got := strings.Fields(strings.ReplaceAll(flags, "--accept ", "")); !slices.Equal(got, want) {
		s.T.Fatalf("got the values %q, want %q:\n%s", got, want, out)
	}

	s.quiet = func(string) []string { return []string{"/hooks/pay", "/q1"} }
	if out, code := s.deploy(flags); code != 0 {
		s.T.Fatalf("with %s, deploy exits with %d, want 0:\n%s", flags, code, out)
	}
}

func TestOneEditNeedsOneValue(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	start := func(t *testing.T, namespace, edits string) *shopCopy {
		t.Parallel()
		s := newShop(t, g, namespace)
		s.busy = []string{"/items", "/price"}
		s.edit(edits)
		s.mustRun("apply -f $NS")
		s.send(1, "/items", "/price", "/hooks/pay")
		return s
	}
	const maintenance = "use: [] → use: [caddy: error 503]"

	t.Run("a quiet module", func(t *testing.T) {
		s := start(t, "quiet", "")
		s.edit("thanks → thank you")
		s.wantValues("untested:module/webhook")
	})

	t.Run("maintenance begins", func(t *testing.T) {
		s := start(t, "begins", "")
		s.edit(maintenance)
		s.wantValues("response:namespace:503", "quiet:namespace")
	})

	t.Run("a guard locks out another route at the next attempt", func(t *testing.T) {
		s := start(t, "guard", "")
		s.busy = []string{"/items"}
		s.edit("use: [] → use: [key-auth: {plans: [partner]}]")
		out, _ := s.deploy("")
		flags := strings.Join(printedAcceptance.FindAllString(out, -1), " ")

		s.busy = []string{"/items", "/hooks/pay"}
		out, _ = s.deploy(flags)
		s.WantText("the second attempt", out, "--accept response:route/webhook:403")
	})

	t.Run("maintenance ends", func(t *testing.T) {
		s := start(t, "ends", maintenance)
		s.edit("use: [caddy: error 503] → use: []")
		s.wantValues("response:namespace:200", "response:namespace:source", "quiet:namespace")
	})
}

func TestEditedJobDoesNotStopDeploy(t *testing.T) {
	t.Parallel()
	s := newShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop")
	s.files += "== nightly.ts\nexport const scheduled = () => console.log('done');\n"
	s.edit(`modules: → modules: + {name: nightly, payloadFile: nightly.ts, schedule: "@yearly"}`)
	s.mustRun("apply -f $NS")

	s.edit("'done' → 'finished'")
	out, _ := s.deploy("")
	s.WantText("an edit", out, "scheduled runs are untested: module shop/nightly", atOnce)

	s.edit("- {name: nightly → #")
	out, _ = s.deploy("")
	s.WantText("a deletion", out, "--accept deleted:module/nightly")
}

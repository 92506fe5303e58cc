package node

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestDeploySaysWhatWasNotTested(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, edits string) (s *shopCopy, site string) {
		t.Parallel()
		s = newVerifiedShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop", edits)
		return s, "http://shop.test:" + portOf(s.Caddy)
	}

	t.Run("undecided responses and accepted rejections", func(t *testing.T) {
		s, _ := start(t, addQuote)
		s.busy = []string{"/quote"}
		s.edit(`("app").fetch("/") → ("app").fetch("/v2")
			"900" → "no", {status: 403}`)

		out, _ := s.deploy("--accept response:route/quote:403")
		s.WantText(
			"the output", out, "not compared, because its requests were not decided: module shop/quote",
			"could not compare: route shop/quote (7)", "that were accepted: route shop/quote (", viaCanary,
		)
		if strings.Contains(out, "not exercised") {
			t.Errorf("got %s, want no claim that the module had no request", out)
		}
	})

	t.Run("open sockets", func(t *testing.T) {
		s, site := start(t, addChat)
		conn, err := dialChat(httptest.NewRequest("GET", "/", nil), site, "none")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.CloseNow()
		s.edit(closeAllSockets)

		out, _ := s.deploy("")
		s.WantText("the output", out, "only open requests, which a rehearsal cannot test: route shop/chat (1)", atOnce)
	})

	t.Run("closed sockets", func(t *testing.T) {
		s, _ := start(t, addChat)
		s.keepChatting()
		s.edit(closeAllSockets)

		out, _ := s.deploy("")
		s.WantText("the output", out, "does not judge: route shop/chat (", "with the changes, 0 without)", viaCanary)
	})
}

// The timeout gives each route a finding, so the report has no room for the one about the export.
func TestDeployAwaitsMoveBeyondListedFindings(t *testing.T) {
	t.Parallel()
	s := newShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop")
	var paths []string
	for i := range 55 {
		paths = append(paths, fmt.Sprint("/page", i))
		route := fmt.Sprintf("{name: page%d, paths: [/page%[1]d], public: true, service: app}", i)
		s.files = harness.Replace(s.files, "routes:", "routes:\n  - "+route)
	}
	s.edit("")
	s.mustRun("apply -f shop")

	s.busy = []string{"/items"}
	s.quiet = func(mode string) []string {
		if mode != candidate.Rehearsal {
			return nil
		}
		for _, path := range paths {
			s.send(1, path)
		}
		return []string{"/export"}
	}

	s.edit(busyTimeout)
	out, _ := s.deploy("--await-upstreams")
	s.WantText("the timeout alone", out, viaCanary)

	s.edit("20m → 30m\n[/export], service: app → [/export], service: catalog")
	out, _ = s.deployWithShortDeadline("--stop-if-quiet")
	s.WantText("the timeout and the move", out, "aborted: inconclusive", "--accept quiet:route/export")
}

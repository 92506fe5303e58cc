package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// What happens to the gateway must not be felt by what is in flight: a slow request, a stream and
// a WebSocket, each with and without modules, all begun before it and ended after it.
func TestInFlightRequestsSurviveChanges(t *testing.T) {
	mark.Racing(t)
	mark.Long(t)
	t.Parallel()
	fixture.InBothForms(t, testInFlightRequestsSurviveChanges)
}

func testInFlightRequestsSurviveChanges(t *testing.T) {
	text := fixture.Caddyfile
	tests := map[string]func(t *testing.T, g *fixture.Gateway){
		"a write that changes all they use": func(t *testing.T, g *fixture.Gateway) {
			other := harness.NewUpstream(t, "other", harness.HTTP)
			g.Service("up", nil, other.URL)
			g.Route("plain", "up", "", fields{"stripPath": false})
			g.Module(
				"script", `export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Script", "2") }`,
			)
		},
		"a write that removes what they use": func(t *testing.T, g *fixture.Gateway) {
			for _, path := range []string{
				"route/default/plain", "route/default/script", "service/default/up", "module/default/script",
			} {
				answer := g.Do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/api/v1/" + path})
				if answer.Status != http.StatusNoContent {
					t.Fatalf("DELETE %s with requests in flight = %s, want 204", path, answer)
				}
			}
		},
		"writes that are refused": func(t *testing.T, g *fixture.Gateway) {
			for _, bad := range []struct {
				kind, name string
				f          fields
			}{
				{
					"route",
					"plain",
					fields{"paths": []string{"/plain"}, "methods": []string{"GET"}, "service": "nowhere"},
				},
				{"service", "up", fields{"urls": []string{"gopher://a"}}},
				{"module", "script", fields{"payload": []byte(`export const requestHandler = (`)}},
				{"module", "script", fields{"payload": []byte(`throw new Error("at load")`)}},
			} {
				if err := g.TryPut(bad.kind, bad.name, bad.f); err == nil {
					t.Errorf("the invalid %s %s was accepted, want an error", bad.kind, bad.name)
				}
			}
		},
		"a reload": func(t *testing.T, g *fixture.Gateway) {
			if err := g.Write(harness.Replace(text, "dgate\n}", "header X-Reloaded yes\n\tdgate\n}")); err != nil {
				t.Fatal(err)
			}
			if err := g.Reload(); err != nil {
				t.Fatal(err)
			}
		},
		"a reload that fails": func(t *testing.T, g *fixture.Gateway) {
			for _, bad := range []string{
				harness.Replace(text, "storage memory", "storage persistent"), // cannot change: Provision
				// no such file: Provision
				harness.Replace(text, "storage memory", "storage memory\n\t\tresources no.yaml"),
				text + "\n:1 {\n\tbind 203.0.113.1\n\tdgate\n}\n", // cannot listen: Start
			} {
				if err := g.Write(bad); err != nil {
					t.Fatal(err)
				}
				if err := g.Reload(); err == nil {
					t.Errorf("accepted:\n%s", bad)
				}
			}
		},
	}

	for name, disturb := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			up := harness.NewUpstream(t, "up", harness.HTTP)
			g := fixture.Start(t, text)
			g.Service("up", nil, up.URL)
			g.Route("plain", "up", "", nil)
			g.Route("script", "up", `export const requestModifier = (ctx) => { ctx.set("seen", 1) }
				export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Script", ctx.get("seen")) }`, nil)

			var flights []*fixture.Flight
			for _, route := range []string{"/plain", "/script"} {
				flights = append(
					flights,
					slowRequest(g, route),
					fixture.StreamFlight(g, route),
					fixture.SocketFlight(g, route),
				)
			}

			for _, f := range flights {
				if err := <-f.Begun; err != nil {
					t.Fatalf("%s: %v", f.Name, err)
				}
			}

			if err := harness.Await(func() error {
				if up.Requests() != len(flights) {
					return fmt.Errorf("%d of %d are at the upstream", up.Requests(), len(flights))
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}

			disturb(t, g)
			for _, f := range flights {
				close(f.Land)
				if err := <-f.Landed; err != nil {
					t.Errorf("%s: %v", f.Name, err)
				}
			}

			// And the next write works, and is live when it is answered.
			g.Service("after", nil, up.URL)
			g.Route("after", "after", "", nil)
			if e := g.Echo(harness.Request{URL: "/after"}); e.Upstream != "up" {
				t.Errorf("the next write is not live: %+v", e)
			}
		})
	}
}

// slowRequest is answered 3 s after it was sent.
func slowRequest(g *fixture.Gateway, route string) *fixture.Flight {
	return fixture.TakeOff(
		g,
		"slow request to "+route,
		func(ctx context.Context, begun func(), _ <-chan struct{}) error {
			begun()
			answer, err := harness.Do(ctx, harness.Request{URL: g.Site + route + "?delay=3s&body=late"})
			if err == nil && (answer.Status != http.StatusOK || answer.Body != "late") {
				err = errors.New(answer.String())
			}
			return err
		},
	)
}

// kill -9 in a loop under writes: what was acknowledged is there after the start, and served
// before anything is written.
func TestKillUnderWrites(t *testing.T) {
	mark.Faults(t)
	t.Parallel()
	rounds := 3
	if faults {
		rounds = 20
	}

	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "storage memory", ""))
	g.Service("up", nil, up.URL)
	acknowledged := []string{}
	for round := range rounds {
		first, done := make(chan struct{}), make(chan []string)
		go func() {
			var names []string
			defer func() { done <- names }()
			for i := 0; ; i++ {
				name := fmt.Sprintf("r%d-%d", round, i)
				if err := g.TryPut("route", name, fields{
					"paths": []string{"/" + name}, "methods": []string{"GET"}, "service": "up", "stripPath": true,
				}); err != nil {
					return
				}
				names = append(names, name)
				if i == 0 {
					close(first)
				}
			}
		}()

		select {
		case <-first:
		case <-done:
			t.Fatal("the first write has failed")
		}

		//nolint:forbidigo // when the power fails is up to nobody
		time.Sleep(time.Duration(20+17*round) * time.Millisecond)
		if err := g.Kill(); err != nil {
			t.Fatal(err)
		}

		written := <-done
		acknowledged = append(acknowledged, written...)
		if err := g.Start(); err != nil {
			t.Fatal(err)
		}

		for _, name := range written {
			if got := g.Do(harness.Request{URL: "/" + name}); got.Status != http.StatusOK {
				t.Fatalf("round %d: route %s was acknowledged, and answers %d", round, name, got.Status)
			}
		}
	}

	answer := g.Do(harness.Request{URL: g.Admin + "/dgate/api/v1/route"})
	for _, name := range acknowledged {
		if !strings.Contains(answer.Body, `"`+name+`"`) {
			t.Errorf("route %s is lost", name)
		}
	}
}

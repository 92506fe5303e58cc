package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestExposureAgainstBruteForce makes random changes, and routes every request of a small universe before and
// after each. There must be a warning if, and only if, one of the requests loses a guard.
func TestExposureAgainstBruteForce(t *testing.T) {
	mark.Bulky(t)
	steps := mark.Sample(t, 300, 2000)
	rnd := seedtest.Rand(1, 2)
	pick := func(from ...string) string { return from[rnd.IntN(len(from))] }
	guards := func() string { return pick("", "", "login", "address") }
	var paths []string

	values := []string{"a", "b", "ax", "x", "1", "7", "x.c", "a.c"}
	for _, first := range values {
		paths = append(paths, "/"+first, "/"+first+"/")
		for _, second := range values {
			paths = append(paths, "/"+first+"/"+second, "/"+first+"/"+second+"/x")
		}
	}

	paths = append(paths, "/", "//")

	t.Run("routes", func(t *testing.T) {
		segment := func(name string) string {
			return pick("a", "b", "1", "{"+name+"}", "{"+name+":[0-9]+}", "{"+name+"}.c")
		}
		compareWithBruteForce(t, steps, "service t", []string{"x"}, []string{
			"GET", "HEAD", "POST", "PURGE", "OTHER",
		}, paths, func() string {
			name := pick("a", "b", "c", "d", "e", "f")
			path := pick("", "/"+segment("p")) + "/" + pick(segment("q"), segment("q"), "*", "a*", "")
			route := fmt.Sprintf(
				"route %s %s %s %s %s", name, pick("*", "*", "GET", "GET,POST", "HEAD", "PURGE"), path,
				pick(">s", ">t"), guards(),
			)
			return pick(route, route, route, route, route, "-route "+name, "service t "+guards())
		})
	})

	t.Run("hosts and conditions of routes", func(t *testing.T) {
		hosts := []string{"a.io", "b.io", "x.io", "a.b.io", "x.b.io", "x"}
		compareWithBruteForce(
			t, steps, "namespace n", hosts, []string{"GET", "HEAD", "POST", "OTHER"},
			[]string{"/", "/a", "/b", "/a/x", "/x", "/x/x"}, func() string {
				name := pick("", "", "n/") + pick("a", "b", "c", "d", "e")
				route := fmt.Sprintf(
					"route %s %s %s %s %s %s", name, pick("*", "*", "GET", "POST"),
					pick("/*", "/*", "/a", "/a/*", "/{p}"),
					pick("", "", "@a.io", "@*.io", "@*.b.io", "@b.io,a.b.io"), pick("", "", "?p", "?q"), guards(),
				)
				return pick(
					route, route, route, route, route, "-route "+name,
					pick("-domain n/d", "domain n/d "+pick("a.io", "x.io", "*.io", "*.b.io")),
				)
			}, [2]string{"p"}, [2]string{"q"}, [2]string{"p", "q"},
		)
	})

	t.Run("hosts", func(t *testing.T) {
		var hosts []string
		for _, prefix := range []string{"", "a.", "b.", "x.", "1.", "a.x.", "b.x."} {
			hosts = append(hosts, prefix+"io", prefix+"b.io", prefix+"x")
		}
		const setup = "namespace m; namespace n; route r * /* login; route m/r * /* login address; route n/r * /*"
		compareWithBruteForce(t, steps, setup, hosts, []string{"GET"}, []string{"/"}, func() string {
			name := pick("", "m/", "n/") + pick("d", "e")
			return pick(
				"-domain "+name, "domain "+name+" "+pick("a.io", "b.io", "*.io", "*.b.io", "a.*", "*", `/^[0-9]\./`),
			)
		})
	})
}

func compareWithBruteForce(
	t *testing.T, steps int, setup string, hosts, methods, paths []string, random func() string,
	conditions ...[2]string,
) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges(setup)...)
	type client struct {
		router.Probe
		site string // the namespace that its site selects, or ""
	}

	route := func(table *gateway.Table, q client, method, path string) *router.Route {
		if n := cmp.Or(table.Namespaces[q.site], table.NamespaceOf(string(q.Host), true)); n != nil {
			if c := n.Router.Find(q.Probe, method, path); c != nil {
				return c.Route
			}
		}
		return nil
	}

	var probes []client
	for _, host := range hosts {
		for _, when := range append(conditions, [2]string{}) {
			for _, site := range []string{"", "default", "n"}[:min(3, 1+len(conditions))] {
				probes = append(probes, client{router.Probe{Host: router.HostKey(host), TrueConditions: when}, site})
			}
		}
	}

	loses := func(from, to *router.Route) bool {
		return from != nil && to != nil &&
			slices.ContainsFunc(from.Guards, func(g router.Guard) bool { return !slices.Contains(to.Guards, g) })
	}
	var history []string
	warned := 0

	for i := range steps {
		before, text := g.Table(), random()
		if other := random(); i%2 == 0 && strings.Fields(other)[1] != strings.Fields(text)[1] {
			text += ";" + other
		}

		results, err := w.Apply(t.Context(), gatewaytest.ParseChanges(text)...)
		if err != nil {
			continue // a conflict, or nothing to delete
		}
		history = append(history[max(0, len(history)-30):], text)
		var opened string
		var mustWarn bool

		for _, q := range probes {
			for _, method := range methods {
				for _, path := range paths {
					if from, to := route(before, q, method, path), route(g.Table(), q, method, path); loses(from, to) {
						opened = fmt.Sprint(method, q, path)
						// HEAD reveals nothing new where it joins GET.
						mustWarn = mustWarn || method != "HEAD" || to != route(g.Table(), q, "GET", path)
					}
				}
			}
		}

		warnings := exposureOnly(results.Warnings.Messages())
		// A route that loses a guard is reported even if other routes shadow it, and HEAD is judged cautiously.
		takeover := slices.ContainsFunc(warnings, func(w string) bool {
			return strings.Contains(w, "takes it") && !strings.HasPrefix(w, "HEAD ")
		})
		if mustWarn && len(warnings) == 0 {
			t.Fatalf("%q lost a guard silently, want a warning, after\n%s", opened, strings.Join(history, "\n"))
		}
		if opened == "" && takeover {
			t.Fatalf(
				"warnings = %q, want no takeover, as no request lost a guard, after\n%s",
				warnings, strings.Join(history, "\n"),
			)
		}

		warned += min(1, len(warnings))
	}
	if warned < steps/20 {
		t.Errorf("%d changes got an exposure warning, want at least %d", warned, steps/20)
	}
}

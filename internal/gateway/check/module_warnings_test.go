package check

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func checkWarnings(t *testing.T, g *gateway.Gateway, w *change.Writer, changes ...change.Change) []string {
	t.Helper()
	warnings, err := Changes{g}.Check(t.Context(), w.Store.DB(), changes)
	if err != nil {
		t.Fatal(err)
	}
	return warnings.Messages()
}

// testRoute has one method, and modules between spaces.
func testRoute(path, method, modules string) change.Change {
	return change.Change{Object: &resource.Route{
		Name: "r", Namespace: "default", Paths: []string{path}, Methods: []string{method}, Service: "s",
		Modules: strings.Fields(modules),
	}}
}

// Only the hooks of the first module run.
func TestWarnsOfHooksThatDoNotRun(t *testing.T) {
	const hook = "export const requestModifier = () => {};"
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(
		t, w, gatewaytest.Module("tag", hook), gatewaytest.Module("auth", hook+"import 'lib'"),
		gatewaytest.Module("lib", hook), gatewaytest.Module("plain", "export const a = 1"),
		gatewaytest.Module("entry", "import { a } from './middle';"+hook),
		gatewaytest.Module("middle", "export * from './lib'; export const a = 1;"),
	)

	not := func(name string) string {
		return `route r: the hooks of module ` + name +
			` do not run: only the first entry of modules runs, and tag does not import it; add {"module": "` + name +
			`"} to use to run it first`
	}

	for modules, want := range map[string]string{
		"tag auth lib":     not("auth") + "\n" + not("lib"),
		"tag plain":        "",
		"entry middle lib": "",
		"auth lib":         "",
	} {
		diff := cmp.Diff(want, strings.Join(checkWarnings(t, g, w, testRoute("/r", "GET", modules)), "\n"))
		if diff != "" {
			t.Errorf("%s (-want +got):\n%s", modules, diff)
		}
	}

	gatewaytest.Apply(t, w, testRoute("/r", "GET", "tag plain"))
	if got := checkWarnings(t, g, w, gatewaytest.Module("plain", hook)); len(got) != 1 {
		t.Errorf("a listed module that gets a hook: %q", got)
	}
}

// The first domain of a namespace takes other hosts away from it.
func TestWarnsOfClosingDomain(t *testing.T) {
	g, w := newFollowingGateway(t, 1)
	gatewaytest.Apply(t, w, gatewaytest.InNamespaces("n1")...)
	const closes = "domain d is the first in the namespace default, which no longer serves other hosts: they get 404 unless a lower-priority domain with the pattern * matches them"
	check := func(when, want string, changes ...change.Change) {
		t.Helper()
		if diff := cmp.Diff(want, strings.Join(checkWarnings(t, g, w, changes...), "\n")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}

	first := gatewaytest.Domain("default", "d", 0, "a.com")
	check("the first", closes, first)
	check("with one for all", "", first, gatewaytest.Domain("n1", "rest", -1, "*"))
	check("of another namespace", "", gatewaytest.Domain("n1", "d", 0, "a.com"))
	gatewaytest.Apply(t, w, first)
	check("the second", "", gatewaytest.Domain("default", "e", 0, "b.com"))
}

func TestWarnsOfRouteThatNobodyAnswers(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	idle := change.Change{
		Object: &resource.Route{Name: "r", Namespace: "default", Paths: []string{"/r"}, Methods: []string{"GET"}},
	}

	want := []string{"route r: it has neither a service nor modules, so its requests get 501"}
	if diff := cmp.Diff(want, checkWarnings(t, g, w, idle)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	handled := change.Change{
		Object: &resource.Route{
			Name: "r", Namespace: "default", Paths: []string{"/r"}, Methods: []string{"GET"}, Modules: []string{"m"},
		},
	}

	gatewaytest.Apply(t, w, gatewaytest.Module("m", "export const requestHandler = () => {}"), handled)
	for code, want := range map[string]string{
		"export const requestHandler = () => {}": "",
		"export const requestHandlr = () => {}": "route r: module m has none of the hooks " +
			strings.Join(hook.Names(), ", "),
		"export const requestModifier = () => {}": "route r has no service, and module m has no requestHandler, so its requests get 501",
	} {
		if got := strings.Join(checkWarnings(t, g, w, gatewaytest.Module("m", code)), "\n"); got != want {
			t.Errorf("%s: %q, want %q", code, got, want)
		}
	}
}

func TestWarnsOfPatterns(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	tests := map[string]string{ // of one path and one method
		"/a/:id GET":  "path /a/:id matches only the literal :id; a parameter is written {id}",
		"/a?b=1 GET":  "path /a?b=1 matches no URL with that query or fragment, because only the path is compared",
		"/a/../b GET": "path /a/../b matches nothing, because . and .. are resolved before matching",
		"/a GOT":      "GOT is not a standard method; did you mean GET?",

		"/v1/jobs:cancel REPORT": "", "/{id:a?}/{b} PURGE": "", "/a%7B *": "", "/... SUBSCRIBE": "",
	}

	for text, want := range tests {
		path, method, _ := strings.Cut(text, " ")
		if want != "" {
			want = "route r: " + want
		}
		if diff := cmp.Diff(want, strings.Join(checkWarnings(t, g, w, testRoute(path, method, "")), "\n")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", text, diff)
		}
	}
}

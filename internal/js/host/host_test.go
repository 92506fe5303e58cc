package host_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
)

// TestModules imports each module in every way there is: the exports are the same.
func TestModules(t *testing.T) {
	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	deps := host.Deps{Fetch: client}
	modules := host.Modules(deps)

	for _, m := range modules {
		h := hosttest.Host{
			Modules: modules, Globals: host.Globals(deps),
			Prelude: fmt.Sprintf(
				`import whole from %q; import * as all from %q; import dgate from "dgate";`, m.Name, m.Name,
			),
		}

		name, ours := strings.CutPrefix(m.Name, "dgate/")
		cases := map[string]hosttest.Case{
			"imported and required": {
				Code: fmt.Sprintf(
					`const names = Object.keys(whole), same = (m) => names.every((n) => m[n] === whole[n]); return [names.length, same(all), same(require(%q))]`,
					m.Name,
				),
				Want: fmt.Sprintf(`[%d,true,true]`, len(m.Exports)),
			},
		}
		if slices.ContainsFunc(m.Exports, func(x js.Export) bool { return x.Name == "default" }) {
			cases = map[string]hosttest.Case{"one thing": {
				Code: fmt.Sprintf(
					`const names = Object.keys(all).filter((n) => n !== "default"); return [names.length, names.every((n) => all[n] === whole[n]), require(%q) === whole]`,
					m.Name,
				),
				Want: fmt.Sprintf(`[%d,true,true]`, len(m.Exports)-1),
			}}
		}

		if ours {
			cases["on dgate"] = hosttest.Case{
				Code: fmt.Sprintf(`return Object.keys(dgate[%q]).join() === Object.keys(whole).join()`, name),
				Want: `true`,
			}
		}

		t.Run(m.Name, func(t *testing.T) { h.Run(t, cases) })
	}
}

// TestBuiltInModulesAreNotBundled compares the modules with what is not bundled into others.
func TestBuiltInModulesAreNotBundled(t *testing.T) {
	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	var names []string
	for _, m := range host.Modules(host.Deps{Fetch: client}) {
		if m.Name != "dgate" && !strings.HasPrefix(m.Name, "dgate/") {
			names = append(names, m.Name)
		}
	}

	slices.Sort(names)
	if diff := cmp.Diff(names, npm.BuiltIn); diff != "" {
		t.Errorf("npm.BuiltIn (-want +got):\n%s", diff)
	}
}

// named finds names in a page.
var named = regexp.MustCompile("`([\\w/]+)`")

// TestWebReferenceMatchesRuntime compares the table of docs/reference/web.md with what there is.
func TestWebReferenceMatchesRuntime(t *testing.T) {
	data, err := os.ReadFile("../../../docs/reference/web.md")
	if err != nil {
		t.Fatal(err)
	}

	page := string(data)
	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	deps := host.Deps{Fetch: client}
	h := hosttest.Host{Modules: host.Modules(deps), Globals: host.Globals(deps)}
	_, table, _ := strings.Cut(page, "## Supported APIs")
	table, _, _ = strings.Cut(table, "\n\nClasses")
	there, missing := map[string]bool{}, map[string]bool{}

	for line := range strings.Lines(table) {
		if cells := strings.Split(line, "|"); len(cells) == 6 {
			for i, cell := range cells[2:5] {
				for _, m := range named.FindAllStringSubmatch(cell, -1) {
					if i < 2 {
						there[m[1]] = true
					} else {
						missing[m[1]] = true
					}
				}
			}
		}
	}

	delete(there, "env") // the option
	for _, g := range h.Globals {
		if !there[g.Name] {
			t.Errorf("the table lacks %s", g.Name)
		}
	}

	for _, name := range npm.BuiltIn {
		if !strings.Contains(page, "`"+name+"`") {
			t.Errorf("the page lacks the module %s", name)
		}
	}

	for what, names := range map[string]map[string]bool{"undefined": there, "defined": missing} {
		var tests []string
		for name := range names {
			tests = append(tests, fmt.Sprintf(`[%q, typeof %s === "undefined"]`, name, name))
		}

		slices.Sort(tests)
		got, err := h.Eval(t, fmt.Sprintf(
			`return [%s].filter(([, missing]) => missing === %v).map(([name]) => name)`,
			strings.Join(tests, ", "),
			what == "undefined",
		))
		if err != nil || got != "[]" {
			t.Errorf("these are %s: %s, %v", what, got, err)
		}
	}
}

// TestSubclasses extends each class with a private field.
func TestSubclasses(t *testing.T) {
	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	deps := host.Deps{Fetch: client}
	h := hosttest.Host{Modules: host.Modules(deps), Globals: host.Globals(deps)}
	cases := map[string]hosttest.Case{}

	for class, arguments := range map[string]string{
		"Request": `"http://localhost/"`, "Response": `"x"`, "Headers": `{}`, "URL": `"http://localhost/"`,
		"URLSearchParams": `"a=1"`,
		"TextEncoder":     ``, "TextDecoder": ``, "Blob": `["x"]`, "File": `["x"], "x"`, "FormData": ``, "Event": `"x"`,
		"CustomEvent": `"x"`, "EventTarget": ``,
		"AbortController": ``, "ReadableStream": ``, "WritableStream": ``, "TransformStream": ``,
		"CompressionStream": `"gzip"`, "DOMException": `"x"`, "Buffer": `1`,
	} {
		cases[class] = hosttest.Case{
			Code: fmt.Sprintf(
				`class Mine extends %s { #x = 1; get mine() { return this.#x } } const m = new Mine(%s); return [m.mine, m instanceof Mine, m instanceof %s]`,
				class,
				arguments,
				class,
			),
			Want: `[1,true,true]`,
		}
	}

	h.Run(t, cases)
}

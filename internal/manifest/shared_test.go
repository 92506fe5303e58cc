package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// waysToShare are files in which a route gets the steps cors and STEP, in that order. STEP is on line 5, so the lines
// of all its problems are the same. field is its path in the route.
var waysToShare = map[string]struct{ field, text string }{
	"in place": {"use[1]", "routes:\n- {name: r, paths: [/], use: [\n  cors: {},\n\n  STEP]}"},
	"whole list": {
		"use[1]", "x-a: &a\n- cors: {}\n\n\n- STEP\nroutes: [{name: r, paths: [/], use: *a}]",
	},
	"spliced": {
		"use[1]", "x-a: &a\n\n\n\n- STEP\nroutes: [{name: r, paths: [/], use: [cors: {}, *a]}]",
	},
	"lists in lists": {
		"use[1]",
		"x-steps:\n  none: &none []\n  a: &a [*none, cors: {}]\n  b: &b [*a,\n    STEP]\n" +
			"routes: [{name: r, paths: [/], use: [*none, *b]}]",
	},
	"after a list": {
		"use[1]", "x-a: &a [[], cors: {}]\nx-b: &b []\nroutes:\n- {name: r, paths: [/], use: [*a, *b,\n  STEP]}",
	},
	"merged route": {
		"use[1]", "x-a: &a\n  paths: [/]\n  use:\n  - [cors: {}]\n  - STEP\nroutes: [{<<: *a, name: r}]",
	},
	"merged step": {
		"use[1]", "\n\n\nx-a: &a\n  STEP\nroutes: [{name: r, paths: [/], use: [cors: {}, {<<: *a}]}]",
	},
	"split": {
		"split[0].use[1]",
		"x-a: &a\n- cors: {}\n\n\n- STEP\nroutes: [{name: r, paths: [/], split: [{weight: 1, use: [*a]}]}]",
	},
	"merged entry of a split": {
		"split[0].use[1]",
		"x-a: &a\n  use:\n  - [cors: {}]\n\n  - STEP\nroutes: [{name: r, paths: [/], split: [{<<: *a, weight: 1}]}]",
	},
}

// readFile saves text as a file, and reads it with the variable TEXT.
func readFile(t *testing.T, text string) (Files, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "f.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	lookup := func(string) (string, bool) { return "a' || 'b", true }
	return Reader{LookupEnv: lookup, UnrestrictedEnvNames: []string{"TEXT"}}.Read([]string{file})
}

// defectLines returns the line, field and rule of each warning.
func defectLines(files Files) (all []string) {
	for _, w := range files.Defects {
		_, line, _ := files.Resources.Places().OfFinding(w)
		all = append(all, fmt.Sprintf("%d %s %s", line, w.Field, w.Rule))
	}
	return all
}

func TestSharedStepIsLikeOneInPlace(t *testing.T) {
	for name, way := range waysToShare {
		t.Run(name, func(t *testing.T) {
			read := func(step string) (Files, error) { return readFile(t, strings.Replace(way.text, "STEP", step, 1)) }

			// In a condition, a variable is a value and never code.
			files, err := read(`{key-auth: {}, when: "{path} == '{env.TEXT}'"}`)
			if err != nil {
				t.Fatal(err)
			}
			want := `"use":[{"cors":{}},{"key-auth":{},"when":"{path} == 'a\\' || \\'b'"}]`
			if got := encodeResources(t, files.Resources)[0]; !strings.Contains(got, want) {
				t.Errorf("got %s, want it to have %s", got, want)
			}

			// This is how a server's warning gets its place.
			route := resource.Key{Kind: "route", Namespace: "default", Name: "r"}
			if got := placeOf(files.Resources, route, way.field+".when"); !strings.HasSuffix(got, ":5: ") {
				t.Errorf("the place of the condition is %q, want line 5", got)
			}

			_, err = read(`{key-auth: {}, public: 7}`)
			if want := "f.yaml:5: route: " + way.field + ".public"; !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got the error %v, want one with %q", err, want)
			}

			for step, want := range map[string]string{
				`{key-auth: {}, when: ! method('GET')}`: ".when defect",
				"{caddy: header A b\n     respond 503}": ".caddy defect",
			} {
				files, err := read(step)
				if err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff([]string{"5 " + way.field + want}, defectLines(files)); diff != "" {
					t.Errorf("defects about %s (-want +got):\n%s", step, diff)
				}
			}
		})
	}
}

// A defect refuses only a resource that changes, so each needs its own.
func TestEachHolderOfSharedStepGetsDefect(t *testing.T) {
	files, err := readFile(t, `x-a: &a
- key-auth: {}
  when: ! method('GET')
namespaces: [{name: default, use: [*a]}]
services: [{name: s, urls: [http://a], use: *a}]
routes:
- {name: r, paths: [/], use: [cors: {}, *a]}
- {name: overridden, paths: [/b], <<: {use: *a}, use: []}
`)
	if err != nil {
		t.Fatal(err)
	}

	const rule = ".when defect"
	want := []string{"3 use[0]" + rule, "3 use[0]" + rule, "3 use[1]" + rule}
	if diff := cmp.Diff(want, defectLines(files)); diff != "" {
		t.Errorf("defects (-want +got):\n%s", diff)
	}
}

// Only the lists that are items of use were errors before they could be spliced. All others keep their meaning.
func TestOtherListsAreNotSpliced(t *testing.T) {
	files, err := readFile(t, `x-a: &a [[cors: {}]]
routes:
- {name: r, paths: [/], use: [*a, {module: m, options: {use: *a, x-b: [[1]]}}]}
documents:
- {id: d, collection: c, data: {use: *a, split: [{use: *a}], x-b: 1}}
`)
	if err != nil {
		t.Fatal(err)
	}

	got := strings.Join(encodeResources(t, files.Resources), "\n")
	for _, want := range []string{
		`"use":[{"cors":{}},{"module":"m","options":{"use":[[{"cors":{}}]],"x-b":[[1]]}}]`,
		`"data":{"use":[[{"cors":{}}]],"split":[{"use":[[{"cors":{}}]]}],"x-b":1}`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want it to have %s", got, want)
		}
	}
}

func TestErrorsOfSharing(t *testing.T) {
	const route = "\nroutes: [{name: r, paths: [/], use: [*a]}]"
	many := "x-a: &a [" + strings.Repeat("cors: {}, ", resource.MaxSteps+1) + "]"
	large := "x-t: &t [caddy: " + strings.Repeat("a", MaxFile/resource.MaxSteps+1) + "]\n" +
		"x-a: &a [" + strings.Repeat("*t, ", resource.MaxSteps) + "]"

	for _, tt := range []struct{ text, want string }{
		{"x-a: &a [*a]" + route, "f.yaml:1: route: this is nested deeper than"},
		{"x-a: &a [cors: {}, *a]" + route, "f.yaml:2: route: use must not be more than"},
		{many + route, "f.yaml:2: route: use must not be more than"},
		{large + route, "f.yaml:1: route: the aliases in this file expand to more than"},
		{"x-a: &a !reset []" + route, "f.yaml:1: route: this YAML tag is not supported"},
		{"x-a: &a []\n---" + route, "an anchor holds from its line to the next ---"},
		{"partners: &a []" + route, "a key that only holds an anchor must begin with x-"},
		{"routes: [{name: r, paths: [/], x-a: 1}]", "is not a field of route"},
	} {
		if _, err := readFile(t, tt.text); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("reading %.80q: got %v, want an error with %q", tt.text, err, tt.want)
		}
	}
}

func TestExtensionKeysInDirectory(t *testing.T) {
	dir := unpack(t, `-- project.yaml --
project: shop
-- compose-api.yaml --
x-a: {b: &b [gold]}
consumers: [{name: a, tags: *b}]
-- compose.yaml --
x-common: &common {image: shop}
services: {web: *common}
-- other.yaml --
project: of-another-program
x-routes: [{path: /}]
-- team/routes.yaml --
x-a: {b: &b []}
routes: []
`)

	files, err := Reader{}.Read([]string{dir})
	if err != nil {
		t.Fatal(err)
	}
	if files.Project != "shop" || len(files.Resources) != 1 {
		t.Errorf("got the project %q with %+v, want shop with one consumer", files.Project, files.Resources)
	}
	want := []string{filepath.Join(dir, "compose.yaml"), filepath.Join(dir, "other.yaml")}
	if diff := cmp.Diff(want, files.SkippedFiles); diff != "" {
		t.Errorf("skipped files (-want +got):\n%s", diff)
	}

	found := UnreadFileWarnings([]string{dir})
	if len(found) != 1 || !strings.Contains(found[0].Message, "routes.yaml lists resources") {
		t.Errorf("got the warnings %v, want one about team/routes.yaml", found)
	}
}

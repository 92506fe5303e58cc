package reimport

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A share keeps the guard that its service loses, unless that has a revoked password. Other shares gain no steps.
func TestImportDoesNotOpenSplit(t *testing.T) {
	t.Parallel()
	for guard, closes := range map[string]bool{
		`{"key-auth":{}}`: false,
		`{"caddy":"basic_auth {\nada $2a$10$` + strings.Repeat("a", 53) + `\n}"}`: true,
	} {
		plan := func(stored []resource.Object, use []byte) *Plan {
			imported := []resource.Object{
				&resource.Service{Name: "a", Namespace: "default", URLs: []string{"http://a.test"}, Use: use},
			}
			options := Options{Namespace: &resource.Namespace{Name: "default"}}
			p, err := New(Kong, "/team/kong.yaml", stored, imported).Plan(imported, options)
			if err != nil {
				t.Fatal(err)
			}
			return p
		}

		const before, after = `[{"service":"a","use":[{"module":"m"}`, `],"weight":9},{"service":"b","weight":1}]`
		route := &resource.Route{
			Name: "mine", Namespace: "default", Paths: []string{"/mine"}, Methods: []string{"*"},
			Use: []byte(`[{"module":"first"}]`), Split: []byte(before + after),
		}

		got := plan(append([]resource.Object{route}, plan(nil, []byte("["+guard+"]")).Put...), nil)
		if len(got.Put) != 2 {
			t.Errorf("importing without %s puts %d resources, want 2: %+v", guard, len(got.Put), got)
		}
		if want := before + "," + guard + after; string(route.Split) != want {
			t.Errorf("importing without %s leaves the split %s, want %s", guard, route.Split, want)
		}
		if got.BlocksRoute != closes {
			t.Errorf("importing without %s: BlocksRoute = %v, want %v", guard, got.BlocksRoute, closes)
		}
	}
}

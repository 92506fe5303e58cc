package kong_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/importer/kong"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Wherever an unknown plugin is attached, and whatever else is configured, each route that it applies to begins with
// an unconditional 501, no other route does, and a finding has its line.
func TestUnknownPluginBlocksItsRoutes(t *testing.T) {
	mark.Thorough(t)
	known := []string{
		"name: cors", "name: key-auth", "name: key-auth, config: {anonymous: ada}", "name: jwt", "name: prometheus",
		"name: rate-limiting, config: {minute: 1}", "name: request-termination", "name: acl, config: {deny: [a]}",
		"name: unknown, enabled: false",
	}

	for seed := range uint64(300) {
		random := seedtest.Rand(seed, 0)
		lines := []string{
			strings.TrimSpace(version),
			"consumers: [{username: ada}]",
			"services: [{name: s0, host: a}, {name: s1, host: b}]",
			"routes:",
		}

		const routeCount = 4
		for i := range routeCount {
			lines = append(lines, fmt.Sprintf(
				"- {name: r%d, service: s%d, paths: [/%[1]d/a, '~/%[1]d/b.?'], strip_path: %[3]v}", i, i%2,
				random.IntN(2) == 0,
			))
		}

		scopes := []string{
			"", ", service: s0", ", service: s1", ", route: r0", ", route: r1", ", route: r2, service: s0",
		}
		applies := [][]int{{0, 1, 2, 3}, {0, 2}, {1, 3}, {0}, {1}, {2}}
		chosen := random.IntN(len(scopes))
		lines = append(lines, "plugins:", "- {name: unknown"+scopes[chosen]+"}")
		line := len(lines)
		for _, scope := range scopes {
			lines = append(lines, "- {"+known[random.IntN(len(known))]+scope+"}")
		}

		text := strings.Join(lines, "\n")
		result := convert(t, text)
		for _, obj := range result.Objects {
			if r, ok := obj.(*resource.Route); ok {
				first := append(steps(result, r.Name), "")[0]
				blocked := first == fmt.Sprintf(`caddy error "not converted from kong.yml, line %d" 501`, line)
				if blocked != slices.Contains(applies[chosen], int(r.Name[1]-'0')) {
					t.Fatalf("seed %d: route %s begins with %q\n%s", seed, r.Name, first, text)
				}
			}
		}
		if !slices.ContainsFunc(result.Findings, func(f *kong.Finding) bool {
			return f.Line == line && f.Severity == kong.Blocked && f.Routes != nil
		}) {
			t.Fatalf("seed %d: no finding has line %d\n%s", seed, line, findings(result))
		}
	}
}

// FuzzConvert checks that any input gives either a located error, or resources that can be written.
func FuzzConvert(f *testing.F) {
	f.Add(strings.Replace(withSecrets, "{name: basic-auth}, ", "", 1)) // bcrypt is slow
	f.Add(
		withRoutes(
			`{paths: ['~/u/(?<id>\d+)/x{2}'], plugins: [{name: request-transformer, config: {replace: {uri: "/$(uri_captures.id)"}}}]}`,
		),
	)

	f.Add(withRoutes(
		`{expression: '!(http.path ~ r#"^/a"# || net.src.ip in 10.0.0.0/8) && lower(http.host) =^ "a"'}`,
		`{hosts: ["*.a", "a.*"], headers: {a: [~*b]}}`,
	))
	f.Add(
		withRoutes(
			`{paths: [/], plugins: [{name: request-transformer, config: {add: {headers: ["a:x$(not headers['b']:sub(1, 2) .. 'c')"]}}}]}`,
		),
	)

	f.Add(
		version +
			"upstreams: [{name: u, targets: [{target: a, weight: 2}, {target: b}]}]\nservices: [&s {host: u}, {<<: *s, name: b}]",
	)
	f.Add(`{"_format_version": "1.1", "routes": [{"paths": ["/a+"], "protocols": ["https"]}]}`)

	f.Fuzz(func(t *testing.T, text string) {
		kong.Detect([]byte(text))
		result, err := kong.Convert(file(text), options())
		if err == nil {
			_, err = result.Files(manifest.Writer{})
		} else if _, ok := errors.AsType[*manifest.Error](err); ok {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

package changes

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var importRuns = flag.Int("import-runs", 12, "number of generated pairs of files to import")

// chooser generates a file. Each decision has a name, so that a second file can repeat most of them.
type chooser struct {
	random *rand.Rand
	made   map[string]int
	redo   int // one in so many decisions is made again
}

func choose[T any](c *chooser, name string, from ...T) T {
	if _, ok := c.made[name]; !ok || c.random.IntN(c.redo) == 0 {
		c.made[name] = c.random.IntN(len(from))
	}
	return from[c.made[name]]
}

func generateKong(c *chooser, upstream string) fields {
	plugins := func(owner string) json.RawMessage {
		const key = `{"name": "key-auth"}`
		return json.RawMessage("[" +
			choose(c, owner+" plugins", "", "", "", key, key, `{"name": "jwt"}`, `{"name": "opa"}`,
				key+`, {"name": "acl", "config": {"allow": ["staff"]}}`,
				`{"name": "rate-limiting", "config": {"hour": 1000000}}`) + "]")
	}

	var services, routes, consumers, keys []fields
	for _, name := range []string{"s", "t"} {
		services = append(services, fields{
			"name": name, "url": upstream + choose(c, name, "", "/v1"), "plugins": plugins(name),
		})
	}

	for _, name := range []string{"r0", "r1", "r2", "r3"} {
		route := fields{
			"name": choose(c, name, name, name, name+"x", ""), "service": choose(c, name+" service", "s", "t"),
			"plugins":    plugins(name),
			"paths":      strings.Fields(choose(c, name+" paths", "/", "/a", "/a/b", "/b", "/c", "/a /b", "/b /c")),
			"strip_path": choose(c, name+" strip", true, false),
			"methods":    choose(c, name+" methods", nil, nil, []string{"GET"}),
		}
		if choose(c, name+" exists", true, true, false) {
			routes = append(routes, route)
		}
	}

	for _, name := range []string{"ada", "bob"} {
		consumers = append(consumers, fields{
			"username": name, "acls": []fields{{"group": choose(c, name, "staff", "other")}},
			"jwt_secrets": []fields{{"key": name, "secret": kongSecret + choose(c, name+" secret", "0", "1")}},
		})
	}

	for _, key := range []string{"k0", "k1", "k2"} {
		if owner := choose(c, key, "ada", "bob", ""); owner != "" {
			keys = append(keys, fields{"consumer": owner, "key": kongSecret + key})
		}
	}

	return fields{
		"_format_version":     "3.0",
		"services":            services,
		"routes":              routes,
		"consumers":           consumers,
		"keyauth_credentials": keys,
	}
}

func generateOpenAPI(c *chooser, upstream string) fields {
	paths := fields{"/always": fields{"get": fields{}}}
	for _, path := range []string{"/a", "/a?v=x", "/a/b", "/a/{id}", "/b", "/{page}"} {
		op := fields{
			"security": json.RawMessage(choose(
				c, path+" security", "null", "[]", `[{"one": []}]`, `[{"two": []}]`, `[{"one": []}, {}]`,
			)),
			"parameters": []fields{
				{"name": "v", "in": "query", "schema": fields{"type": choose(c, path+" type", "string", "integer")}},
			},
		}

		op[choose(c, path+" extension", "x-a", "x-b", "x-c", "x-d", "x-kong-plugin-opa")] = fields{}
		if method := choose(c, path, "get", "get", "post", ""); method != "" {
			paths[path] = fields{method: op}
		}
	}

	scheme := func(header string) fields { return fields{"type": "apiKey", "in": "header", "name": header} }
	return fields{
		"openapi": "3.0.3", "servers": []fields{{"url": upstream}}, "paths": paths,
		"components": fields{"securitySchemes": fields{"one": scheme("Apikey"), "two": scheme("X-Key")}},
	}
}

// importOutcomes returns, for each of many requests, the status and what the upstream has seen.
func importOutcomes(g *fixture.Gateway, credentials []string) map[string]string {
	all := map[string]string{}
	for _, target := range []string{
		"GET /a", "POST /a", "GET /a?v=x", "GET /a/b", "POST /a/b", "GET /a/c", "GET /b?v=x", "POST /b", "GET /c",
		"GET /d",
	} {
		for _, credential := range credentials {
			method, url, _ := strings.Cut(target, " ")
			name, value, _ := strings.Cut(credential, ": ")
			response := g.Do(harness.Request{Method: method, URL: url, Header: http.Header{name: {value}}})
			var echo harness.Echo
			_ = json.Unmarshal([]byte(response.Body), &echo)
			all[target+" "+credential] = fmt.Sprint(
				response.Status, " ", echo.Path, " ", echo.Headers["X-Consumer-Username"],
			)
		}
	}

	return all
}

// TestImportAgainWidensNoAccess imports generated files A and B. After A, B with --prune behaves like B alone, and
// B without it admits no request that both reject. B alone is imported without denyByDefault, so that setting must
// change nothing.
func TestImportAgainWidensNoAccess(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	up, g := harness.NewUpstream(t, "up", harness.HTTP), fixture.Start(t, fixture.Caddyfile)
	file := filepath.Join(t.TempDir(), "file.json")
	for seed := range uint64(*importRuns) {
		generate, flags, log := generateKong, []string{}, ""
		credentials := []string{"X-None: 1", "Apikey: " + kongSecret + "own", "X-Key: " + kongSecret + "own"}
		if seed%3 == 2 {
			generate, flags = generateOpenAPI, []string{"--security"}
		} else {
			credentials = append(
				credentials[:1], "Apikey: "+kongSecret+"k0", "Apikey: "+kongSecret+"k1", "Apikey: "+kongSecret+"k2",
				kongToken("ada", kongSecret+"0"), kongToken("ada", kongSecret+"1"),
			)
		}

		run := func(content fields, args ...string) {
			text, _ := json.Marshal(content)
			if err := os.WriteFile(file, text, 0o600); err != nil {
				t.Fatal(err)
			}
			cmd := g.Command(t.Context(), "dgate-cli", append(args, file)...)
			out, _ := cmd.CombinedOutput()
			log += fmt.Sprintf("%s %s\n%s\n", args, text, out)
			if cmd.ProcessState.ExitCode() == 1 ||
				strings.Contains(log, "panic") {
				t.Fatalf("seed %d: dgate-cli %s exited with 1 or panicked, want neither:\n%s", seed, args, log)
			}
		}

		reset := func(deny bool) {
			run(fields{
				"namespaces": []fields{{"name": "default", "denyByDefault": deny}}, "routes": []fields{},
				"services": []fields{}, "secrets": []fields{},
				"consumers": []fields{{"name": "own"}},
				"keys":      []fields{{"name": "own", "consumer": "own", "value": kongSecret + "own"}},
			}, "apply", "--prune")
			log = ""
		}

		load := func(content fields, args ...string) map[string]string {
			run(content, append(args, flags...)...)
			return importOutcomes(g, credentials)
		}
		c := &chooser{seedtest.Rand(seed, 2), map[string]int{}, 2 + int(seed%5)}
		a, b := generate(c, up.URL), generate(c, up.URL)
		reset(false)

		onlyB := load(b, "import")
		reset(seed%2 == 0)
		onlyA, kept := load(a, "import"), onlyB
		if seed%7 != 0 {
			kept = load(b, "import")
		}

		pruned := load(b, "import", "--prune")
		for request, want := range onlyB {
			if pruned[request] != want {
				t.Fatalf(
					"seed %d: %s after import --prune = %s, want %s as with B alone (A alone: %s, both: %s)\n%s",
					seed, request, pruned[request], want, onlyA[request], kept[request], log,
				)
			}

			if kept[request][0] != '2' {
				continue
			}
			if want[0] != '2' && onlyA[request][0] != '2' {
				t.Fatalf(
					"seed %d: %s after both imports = %s, want it refused as by A alone (%s) and B alone (%s)\n%s",
					seed, request, kept[request], onlyA[request], want, log,
				)
			}
		}
	}
}

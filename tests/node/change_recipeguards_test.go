package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// recipe is a route with steps from the manual, and what its file lists beside it.
type recipe struct {
	route            fields
	steps            []any
	modules, secrets []fields
}

// isGuard reports whether the recipe is a guard. With the manual's edition, any other route must be public.
func (r recipe) isGuard() bool { return r.route["public"] != true }

// isEndpoint reports whether the recipe's module produces all responses, so that no guard can follow it.
func (r recipe) isEndpoint() bool { return r.route["service"] == nil && r.modules != nil }

var namedBlock = regexp.MustCompile("(?ms)^```(\\w+) (\\S+)\n(.*?)^```")

// readRecipes returns the recipes of the manual by the names of their routes, and the files of its page.
func readRecipes(t *testing.T) (recipes map[string]recipe, files map[string]string) {
	page, err := os.ReadFile("../../docs/recipes.md")
	if err != nil {
		t.Fatal(err)
	}

	recipes = map[string]recipe{}
	files = map[string]string{}
	for _, block := range namedBlock.FindAllStringSubmatch(string(page), -1) {
		language, name, text := block[1], block[2], block[3]
		files[name] = text
		if language != "yaml" {
			continue
		}

		var file struct {
			Routes           []map[string]any
			Modules, Secrets []fields
		}
		if err := yaml.Unmarshal([]byte(text), &file); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, route := range file.Routes {
			if steps, ok := route["use"].([]any); ok {
				delete(route, "namespace")
				if route["service"] != nil {
					route["service"] = "shop"
				}
				recipes[route["name"].(string)] = recipe{route, steps, file.Modules, file.Secrets}
			}
		}
	}
	return recipes, files
}

// guardedProject is a project with a catch-all and two other routes, which all have the same guard.
type guardedProject struct {
	guard                   any
	namespace, early, later []any // further steps: of the namespace, and of a route before and after its guard
	routes                  []fields
	modules, secrets        []fields
}

const doorModule = `export const requestModifier = (ctx) => {
  if (ctx.request().headers.get("X-Door") !== "open") return new Response("closed", { status: 401 });
};`

var projectGuards = map[string]any{
	"policy":      fields{"key-auth": fields{}},
	"module":      fields{"module": "door", "guard": true},
	"conditional": fields{"key-auth": fields{}, "when": "!path('/health')"},
}

// deploy runs deploy with the project in a namespace, and returns its output and whether it has passed.
func (p guardedProject) deploy(g *fixture.Gateway, namespace string, flags ...string) (output string, passed bool) {
	route := func(name, path string, steps ...any) fields {
		isConditional := p.guard.(fields)["when"] != nil
		return fields{"name": name, "paths": []string{path}, "service": "shop", "use": steps, "public": isConditional}
	}
	data, _ := json.Marshal(fields{
		"project":    "shop",
		"edition":    2027,
		"namespaces": []fields{{"use": append([]any{}, p.namespace...)}},
		"domains":    []fields{{"name": "shop", "patterns": []string{namespace + ".test"}, "tls": "off"}},
		"services":   []fields{{"name": "shop", "urls": []string{"http://shop.test"}}},
		"modules":    append([]fields{{"name": "door", "payloadFile": "door.ts"}}, p.modules...),
		"secrets":    append([]fields{}, p.secrets...),
		"routes": append([]fields{
			route("all", "/*", p.guard),
			route("one", "/one", slices.Concat(p.early, []any{p.guard}, p.later)...),
			route("two", "/two", p.guard),
		}, p.routes...),
	})
	fixture.WriteFile(g.T, g.Caddy, namespace+".json", string(data))

	args := append([]string{"deploy", "--now", "-f", namespace + ".json", "-n", namespace}, flags...)
	out, err := g.Command(g.T.Context(), "dgate-cli", args...).CombinedOutput()
	return string(out), err == nil
}

// guardWarning matches the names of the warnings about guards.
var guardWarning = regexp.MustCompile(
	`\[([a-z-]*guard[a-z-]*|opaque-condition|denied-by-default|withheld-response|exposure-unchecked)\]`,
)

// Adding or removing a recipe, on a route or on the namespace of a guarded project, gives no warning about guards,
// unless the recipe is one.
func TestRecipesRaiseNoFalseAlarms(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	recipes, files := readRecipes(t)
	if len(recipes) < 10 {
		t.Fatalf("the manual has %d recipes, want at least 10", len(recipes))
	}

	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	files["door.ts"] = doorModule
	var secrets []fields // a recipe may use the secret of an earlier one
	for _, r := range recipes {
		secrets = append(secrets, r.secrets...)
	}
	for name, text := range files {
		if name != "Caddyfile" {
			fixture.WriteFile(t, g.Caddy, name, text)
		}
	}

	for name, r := range recipes {
		for guardName, guard := range projectGuards {
			if r.isGuard() && guardName != "module" {
				continue // nothing is lost if the project has the recipe's guard too
			}

			t.Run(name+"/"+guardName, func(t *testing.T) {
				g := &fixture.Gateway{Caddy: g.Caddy, T: t}
				project := guardedProject{guard: guard, modules: r.modules, secrets: secrets}
				r.addAndRemove(g, name+"-"+guardName, project)
			})
		}
	}
}

// addAndRemove deploys the recipe in each place of a project, and removes it again.
func (r recipe) addAndRemove(g *fixture.Gateway, namespace string, without guardedProject) {
	places := map[string]func(*guardedProject){
		"as its own route": func(p *guardedProject) { p.routes = []fields{r.route} },
	}
	if !r.isGuard() {
		places["after the guard"] = func(p *guardedProject) { p.later = r.steps }
	}
	mustBeLast := r.isEndpoint() || r.steps[len(r.steps)-1].(map[string]any)["origin"] == true
	if !r.isGuard() && !mustBeLast {
		places["before the guard"] = func(p *guardedProject) { p.early = r.steps }
		places["on the namespace"] = func(p *guardedProject) { p.namespace = r.steps }
	}

	// deploy accepts all warnings, and returns those about guards.
	deploy := func(p guardedProject) []string {
		out, passed := p.deploy(g, namespace, "--envfile", "example.env")
		if !passed {
			accept := strings.Fields(strings.Join(printedAcceptance.FindAllString(out, -1), " "))
			if again, passed := p.deploy(g, namespace, append(accept, "--envfile", "example.env")...); !passed {
				g.T.Fatalf("deploy fails with the values that it has printed:\n%s", again)
			}
		}
		return slices.DeleteFunc(strings.Split(out, "\n"), func(line string) bool {
			return !guardWarning.MatchString(line)
		})
	}

	deploy(without)
	for _, place := range slices.Sorted(maps.Keys(places)) {
		with := without
		places[place](&with)
		added := deploy(with)
		removed := deploy(without)

		switch {
		case r.isGuard() && len(removed) == 0:
			g.T.Errorf("removing the guard %s gives no warning, want one", place)
		case !r.isGuard() && len(added)+len(removed) > 0:
			g.T.Errorf("%s, adding it gives %q and removing it %q, want no warning", place, added, removed)
		}
	}
}

// A step of the namespace stops deploy only if it matters to a guard, and then with one value for all routes.
func TestNamespaceStepStopsDeployOnce(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	fixture.WriteFile(t, g.Caddy, "door.ts", doorModule)

	const (
		outsiders   = `when: "!client_ip('10.0.0.0/8')"`
		maintenance = `caddy: respond "back soon" 503, `
	)
	for i, tt := range []struct{ before, after, want string }{
		{before: maintenance + outsiders},
		{before: `caddy: error /one 502`},
		{before: maintenance + outsiders, after: maintenance + `when: "false"`},
		{before: maintenance + `when: "'off' == 'on'"`, after: maintenance + `when: "'on' == 'on'"`},
		{before: `caddy: redir /old /new permanent`},
		{before: `caddy: respond /old 410, guard: never`},
		{before: `caddy: respond /old 410`, after: `caddy: respond /old 410, guard: never`},
		{after: `caddy: rewrite /old /new, guard: never`},
		{after: `caddy: request_header -X-Debug`},
		{after: `caddy: "request_body {\nmax_size 1MB\n}\nrequest_header X-Door {uuid}"`},

		{before: `ip: {allow: 10.0.0.0/8}`, want: "guard-removed"},
		{before: `ip: {allow: 10.0.0.0/8}`, after: `ip: {allow: 10.0.0.0/7}`, want: "guard-weakened"},
		{before: maintenance + outsiders + `, guard: true`, want: "guard-removed"},
		{before: `caddy: respond 403, ` + outsiders, want: "guard-removed"},
		{before: `caddy: "error /one 403\nerror /two 503"`, want: "guard-removed"},
		{before: `caddy: error "not imported" 501`, want: "guard-removed"},
		{before: `caddy: redir * /login, ` + outsiders, want: "guard-removed"},
		{before: `redirect: {path: /login}, when: "{cookie.session} == ''"`, want: "guard-removed"},
		{before: `caddy: error 403, guard: true`, after: `caddy: error 403, guard: never`, want: "guard-removed"},
		{before: `headers: {request_remove: x-door}`, want: "guard-weakened"},
		{before: `caddy: request_header -X-*`, want: "guard-weakened"},
		{after: `caddy: request_header /one X-Door open`, want: "guard-weakened"},
		{after: `caddy: "request_body {\nmax_size 1MB\nset x\n}"`, want: "guard-weakened"},
		{after: `caddy: rewrite /old /new`, want: "guard-weakened"},
		{after: `cache: {ttl: 1m}`, want: "cache-bypassed denied-by-default"},
		{after: `caddy: "respond /one {header.X-Secret}"`, want: "withheld-response"},
	} {
		namespace := fmt.Sprint("shop", i)
		project := func(step string) guardedProject {
			p := guardedProject{guard: projectGuards["module"]}
			if step == "" {
				return p
			}
			if err := yaml.Unmarshal([]byte("[{"+step+"}]"), &p.namespace); err != nil {
				t.Fatal(err)
			}
			return p
		}

		if out, passed := project(tt.before).deploy(g, namespace); !passed {
			t.Errorf("the first deployment of {%s} fails:\n%s", tt.before, out)
			continue
		}

		out, passed := project(tt.after).deploy(g, namespace)
		var rules []string
		for _, value := range printedAcceptance.FindAllString(out, -1) {
			rule, _, _ := strings.Cut(strings.TrimPrefix(value, "--accept "), ":namespace:")
			rules = append(rules, rule)
		}
		if got := strings.Join(rules, " "); got != tt.want || passed != (tt.want == "") {
			t.Errorf("{%s} → {%s}: got values for %q, want %q:\n%s", tt.before, tt.after, got, tt.want, out)
		}
	}
}

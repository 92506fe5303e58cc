package model

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// forms are the ways to attach a module: as a step, in the field modules, and as a step under the safe defaults. Each
// has a gateway, with a namespace of its name.
var forms = []string{"use", "modules", "safe"}

// hookSources returns a module for each way of using hooks, by name.
func hookSources() map[string]string {
	sources := maps.Clone(habits)
	for name, rule := range fixture.HeaderRules {
		sources[name] = fixture.HeaderModule(rule.Before, rule.After)
	}
	return sources
}

// playHooks sends every exchange through every module, in every form and surrounding.
func playHooks(t *testing.T, b build) transcript {
	sources := hookSources()
	results := transcript{}
	for _, form := range forms {
		g := startHookGateway(t, b)
		g.createNamespace(t, b, form)
		for _, module := range slices.Sorted(maps.Keys(sources)) {
			source := strings.ReplaceAll(sources[module], "UPSTREAM", g.upstream)
			if !tryApply(t, g.caddy, putOperation("module", form, module, originalModule(source))) {
				b.refuses(t, module)
				continue
			}

			for _, around := range slices.Sorted(maps.Keys(surroundings)) {
				if surroundings[around].isUnreleased() {
					continue
				}

				// With a name and a path of its own, the route begins with empty caches and counters.
				name := module + "-" + around
				route := hookRoute(name, module, source, form, surroundings[around])
				if !tryApply(t, g.caddy, putOperation("route", form, name, route)) {
					if form == "use" { // the other forms rightly refuse some
						b.refuses(t, name)
					}
					continue
				}

				for _, e := range exchanges {
					results[path.Join("hooks", module, form, around, e.name)] = g.send(t, form, name, e)
				}
				tryApply(t, g.caddy, toJSON(object{"kind": "route", "delete": object{"namespace": form, "name": name}}))
			}
		}
	}

	return results
}

func hookRoute(name, module, source, form string, around surrounding) object {
	route := object{"paths": []string{"/" + name + "/*"}, "methods": []string{"*"}, "service": "up"}
	maps.Copy(route, around.fields)
	route["use"] = append([]object{{"module": module}}, around.steps...)
	if strings.Contains(source, "export default") { // a Worker must be the last step
		route["use"] = slices.Concat(around.steps, []object{{"module": module, "origin": true}})
	}
	if strings.Contains(source, "requestHandler") && slices.ContainsFunc(around.steps, isLogin) {
		route["use"] = slices.Concat(around.steps, []object{{"module": module}}) // it must not precede a guard
	}
	if form == "modules" {
		route["use"], route["modules"] = around.steps, []string{module}
		if strings.Contains(source, "requestHandler") { // in this form, the service would respond instead
			delete(route, "service")
		}
	}

	if form == "safe" && !slices.ContainsFunc(around.steps, isLogin) {
		route["public"] = true
	}
	return route
}

func isLogin(step object) bool {
	return step["key-auth"] != nil || step["jwt"] != nil || step["basic-auth"] != nil
}

func putOperation(kind, namespace, name string, fields object) string {
	fields["namespace"], fields["name"] = namespace, name
	return toJSON(object{"kind": kind, "put": fields})
}

// hookGateway is a gateway with an upstream that plays one exchange at a time.
type hookGateway struct {
	caddy          *harness.Caddy
	upstream, down string
	tokens         map[string]string

	mu       sync.Mutex
	current  exchange
	arrivals []string
}

// startHookGateway starts a gateway. Each of the limits is a line for the Caddyfile's block of that name.
func startHookGateway(t *testing.T, b build, limits ...string) *hookGateway {
	text := harness.Replace(fixture.Caddyfile, "cpu 1s", "cpu 1m")
	text = harness.Replace(text, "timeout 2s", "timeout 1m\n"+strings.Join(limits, "\n"))
	text = harness.Replace(text, "grace_period", "log {\nlevel FATAL\n}\ngrace_period")

	g := &hookGateway{
		caddy:  b.newCaddy(t, text),
		down:   harness.NewUpstream(t, "down", harness.Dead).URL,
		tokens: map[string]string{},
	}

	for user := range users {
		g.tokens[user] = sign(t, tokenSecret, staff, user, 24*time.Hour)
	}
	upstream := httptest.NewServer(http.HandlerFunc(g.serveUpstream))
	t.Cleanup(upstream.Close)
	g.upstream = upstream.URL
	if err := g.caddy.Start(); err != nil {
		t.Fatal(err)
	}

	return g
}

func (g *hookGateway) createNamespace(t *testing.T, b build, form string) {
	args := []string{"namespace", "create", form}
	if form == "safe" {
		args = append(args, "--safe-defaults")
	}
	if out, err := g.caddy.Command(t.Context(), b.program("dgate-cli"), args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if !tryApply(
		t,
		g.caddy,
		putOperation("domain", form, form, object{"patterns": []string{"*"}, "tls": "off"}),
		putOperation("secret", form, "passwords", object{"data": "ada:$apr1$TozHCltB$rEbypOX4rS/OpX/er3VBd/"}),
		putOperation("secret", form, "tokens", object{"data": tokenSecret}),
		putOperation("consumer", form, "ada", object{}),
		putOperation("key", form, "ada", object{"consumer": "ada", "value": keyValue(form, "ada", 1000)}),
		putOperation("service", form, "up", object{"urls": []string{g.upstream}, "retryTimeout": "1ms"}),
		putOperation("service", form, "provider", object{
			"urls": []string{g.upstream}, "retryTimeout": "1ms", "credential": object{"secret": "tokens"},
		}),
		putOperation("service", form, "down", object{"urls": []string{g.down}, "retries": 0}),
		putOperation(
			"route",
			form,
			"bystander",
			object{"paths": []string{"/docs/*"}, "service": "down", "public": true},
		),
	) {
		t.FailNow()
	}
}

func (g *hookGateway) serveUpstream(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Header.Set("Host", r.Host)
	g.mu.Lock()
	e, earlier := g.current, len(g.arrivals)
	line := fmt.Sprintf("upstream %s %s %q\n", r.Method, r.RequestURI, body)

	// The number makes each line unique, without which the diff would include lines that have not changed.
	g.arrivals = append(g.arrivals, line+headerLines(fmt.Sprint("call ", earlier+1), r.Header))
	g.mu.Unlock()

	// A GET is not dropped, because whether it is sent again depends on the connections that happen to be idle.
	if earlier < e.drops && r.Method != http.MethodGet {
		panic(http.ErrAbortHandler)
	}
	if earlier > 0 { // such as the target of a redirect
		e = exchange{}
	}

	maps.Copy(w.Header(), e.response)
	if location := e.response.Get("Location"); location != "" {
		w.Header().Set("Location", strings.Replace(location, "HOST", r.Host, 1))
	}
	w.WriteHeader(cmp.Or(e.status, http.StatusOK))
	io.WriteString(w, cmp.Or(e.content, "page"))
}

// send plays an exchange, and returns what the client and the upstream have seen.
func (g *hookGateway) send(t *testing.T, form, route string, e exchange) string {
	g.mu.Lock()
	g.current, g.arrivals = e, nil
	g.mu.Unlock()

	header := http.Header{}
	maps.Copy(header, e.header)
	if e.name != "guest" && !e.key && e.token == "" {
		e.key, e.token = true, "ada"
	}
	if e.key {
		header.Set("X-API-Key", keyValue(form, "ada", 1000))
	}
	if e.token != "" {
		header.Set("Authorization", "Bearer "+g.tokens[e.token])
	}

	answer, err := harness.Do(t.Context(), harness.Request{
		Method: e.method, URL: g.caddy.Site + "/" + route + cmp.Or(e.path, "/"+e.name) + "?q=1",
		Header: header, Body: strings.NewReader(e.body),
	})
	text := "client: the response is aborted\n"
	if err == nil {
		text = responseLines(answer.Status, answer.Header, answer.Body)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	text = strings.ReplaceAll(text+strings.Join(g.arrivals, ""), g.caddy.Env()["SITE_ADDR"], "SITE")
	if e.token != "" {
		text = strings.ReplaceAll(text, g.tokens[e.token], "TOKEN")
	}

	return maskUnstable(text)
}

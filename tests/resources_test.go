package tests

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// caddyfile is a Caddy with a gateway that forgets everything when it ends.
const caddyfile = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	grace_period 5s
	dgate {
		storage memory
		limits {
			cpu 1s
			timeout 2s
		}
	}
}

http://:{$SITE_PORT} {
	dgate
}
`

// fields are the JSON of a resource.
type fields map[string]any

// gateway is a running Caddy whose resources a test puts.
type gateway struct {
	*harness.Caddy
	t testing.TB
}

func startGateway(t testing.TB, text string) *gateway {
	t.Helper()
	return &gateway{harness.Start(t, text), t}
}

// put stores a resource of the namespace default.
func (g *gateway) put(kind, name string, f fields) {
	g.t.Helper()
	if err := g.tryPut(kind, name, f); err != nil {
		g.t.Fatalf("put %s %s: %v", kind, name, err)
	}
}

func (g *gateway) tryPut(kind, name string, f fields) error {
	data, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return putServed(g.Caddy, kind+"/default/"+name, string(data))
}

func (g *gateway) service(name string, f fields, urls ...string) {
	g.t.Helper()
	all := fields{"urls": urls}
	maps.Copy(all, f)
	g.put("service", name, all)
}

func (g *gateway) module(name, code string) {
	g.t.Helper()
	g.put("module", name, fields{"payload": []byte(code)})
}

// inBothForms runs a test twice: [gateway.route] adds its modules as steps, and then to the field modules.
func inBothForms(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Run("use", test)
	t.Run("modules", test)
}

// inModules reports whether the test is the second run of [inBothForms].
func (g *gateway) inModules() bool {
	_, form, _ := strings.Cut(g.t.Name()+"/", "/")
	return strings.HasPrefix(form, "modules/")
}

// route takes all requests to /<name> and below. Unless code is empty, it is stored as a module of the same name, which
// runs after the steps in f. A Worker runs in front of the service.
func (g *gateway) route(name, service, code string, f fields) {
	g.t.Helper()
	all := fields{"paths": []string{"/" + name, "/" + name + "/*"}, "methods": []string{"*"}, "stripPath": true}
	if service != "" {
		all["service"] = service
	}
	maps.Copy(all, f)
	if code != "" {
		g.module(name, code)
	}
	switch {
	case code == "", all["modules"] != nil:
	case g.inModules():
		all["modules"] = []string{name}
	default:
		step, steps := fields{"module": name}, []any{}
		if service != "" && strings.Contains(code, "export default") {
			step["origin"] = true
		}
		if given, err := json.Marshal(all["use"]); err != nil || json.Unmarshal(given, &steps) != nil {
			g.t.Fatalf("use is not a list: %v", all["use"])
		}
		all["use"] = append(steps, step)
	}
	g.put("route", name, all)
}

// echo is what the upstream understood of a request.
func (g *gateway) echo(req harness.Request) harness.Echo {
	g.t.Helper()
	answer := g.do(req)
	var e harness.Echo
	if err := json.Unmarshal([]byte(answer.Body), &e); err != nil {
		g.t.Fatalf("not an echo: %v\n%s", err, answer)
	}
	return e
}

// do sends a request to the site, or to a whole URL.
func (g *gateway) do(req harness.Request) *harness.Answer {
	g.t.Helper()
	if req.URL[0] == '/' {
		req.URL = g.Site + req.URL
	}
	answer, err := harness.Do(g.t.Context(), req)
	if err != nil {
		g.t.Fatal(err)
	}
	return answer
}

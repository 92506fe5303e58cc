package stories

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// revision is one version of the files that all environments share.
type revision struct {
	guard    string // the step of the namespace
	wildcard bool   // whether the domain also has the subdomains of the host
	hasKey   bool
	path     string
	version  int // which is part of the secret
}

const (
	needsKey    = "key-auth: {}"
	needsOffice = "ip: {allow: 192.0.2.0/24}"
)

func randomRevision(rnd *rand.Rand) *revision {
	return &revision{
		guard:    []string{"", needsKey, needsKey, needsOffice}[rnd.IntN(4)],
		wildcard: rnd.IntN(2) == 0, hasKey: rnd.IntN(3) > 0, path: []string{"a", "b"}[rnd.IntN(2)],
		version: rnd.IntN(99),
	}
}

func (r *revision) file() string {
	hosts, key := `"{env.SHOP_HOST}"`, ""
	if r.wildcard {
		hosts += `, "*.{env.SHOP_HOST}"`
	}
	if r.hasKey {
		key = `{name: ada, consumer: ada, value: "{env.SHOP_KEY}"}`
	}

	return fmt.Sprintf(`project: shop
namespaces: [{denyByDefault: %t, use: [%s]}]
domains: [{name: shop, patterns: [%s], tls: "off"}]
consumers: [{name: ada}]
keys: [%s]
secrets: [{name: word, data: "{env.SHOP_WORD}-%d", literal: true}]
modules: [{name: word, payloadFile: word.ts}]
routes: [{name: %s, paths: [/%[6]s], use: [module: word]}]
`, r.guard != "", r.guard, hosts, key, r.version, r.path)
}

// probe is a request to one environment, with the key of the same or another one.
type probe struct{ environment, subdomain, path, keyOf string }

// response predicts the status, or the body of a 200 response, from nothing but the environment's own revision.
func (r *revision) response(p probe) string {
	if r == nil {
		return "404"
	}
	switch validKey := r.hasKey && p.keyOf == p.environment; {
	case p.path != r.path, p.subdomain != "" && !r.wildcard:
		return "404"
	case r.guard == needsOffice:
		return "403"
	case r.guard == needsKey && !validKey:
		return "401"
	}

	return fmt.Sprintf("%s-%d", p.environment, r.version)
}

func (p probe) send(t *testing.T, site string) string {
	t.Helper()
	answer, err := harness.Do(t.Context(), harness.Request{
		Method: http.MethodGet, URL: site + "/" + p.path,
		Header: http.Header{"Host": {p.subdomain + p.environment + ".test"}, "X-Api-Key": {keyPrefix + p.keyOf}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if answer.Status == http.StatusOK {
		return answer.Body
	}

	return fmt.Sprint(answer.Status)
}

const (
	keyPrefix   = "q7Zr2mXv9LpT4wYc-"
	anyHostSite = "{\nadmin {$ADMIN_ADDR}\ndgate {\n%s\n}\n}\nhttp://:{$SITE_PORT} {\nbind 127.0.0.1\ndgate\n}\n"
)

// Applying the files for one environment changes no response of another, and each copy has the guards of the files.
func TestEnvironmentsAreIndependent(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	rnd := seedtest.Rand(1, 3)
	c, p := caddyWithProject(t)
	p.must(c.Write(fmt.Sprintf(anyHostSite, "")))
	p.must(c.Start())
	p.save("word.ts", `import { getSecret } from "dgate/secret";
export const requestHandler = () => new Response(getSecret("word"));`)

	names := []string{"default", "prod", "staging"}
	var probes []probe
	for _, name := range names {
		p.save(name+".env", fmt.Sprintf("SHOP_HOST=%s.test\nSHOP_WORD=%[1]s\nSHOP_KEY=%s%[1]s\n", name, keyPrefix))
		for _, keyOf := range names {
			for _, path := range []string{"a", "b"} {
				probes = append(probes, probe{name, "", path, keyOf}, probe{name, "www.", path, keyOf})
			}
		}
	}

	deployed := map[string]*revision{}
	for range 8 {
		next := randomRevision(rnd)
		p.save("shop.yaml", next.file())
		for _, i := range rnd.Perm(len(names))[:1+rnd.IntN(len(names))] {
			name := names[i]
			values := filepath.Join(p.dir, name+".env")
			p.must(p.cli(c, "apply --prune --env SHOP_HOST -f "+p.dir+" -n "+name+" --envfile "+values))
			deployed[name] = next
			for _, request := range probes {
				want := deployed[request.environment].response(request)
				if diff := cmp.Diff(want, request.send(t, c.Site)); diff != "" {
					t.Fatalf("%+v (-want +got):\n%s\nafter applying to %s:\n%s", request, diff, name, next.file())
				}
			}
		}
	}
}

// Each start has the files in another directory, as each pod has its ConfigMap.
func TestRemountKeepsRollback(t *testing.T) {
	t.Parallel()
	c, p := caddyWithProject(t)
	for pod, text := range []string{"good", "bad", "bad"} {
		dir, stamp := t.TempDir(), fmt.Sprint("..2026_01_01.", pod)
		p.must(os.Mkdir(filepath.Join(dir, stamp), 0o700))
		p.must(os.Symlink(stamp, filepath.Join(dir, "..data")))
		for name, content := range map[string]string{
			"shop.yaml": "project: shop\nmodules: [{name: m, payloadFile: m.ts}]\n" +
				"routes: [{name: r, paths: [/], use: [module: m]}]",
			"m.ts":    `import text from "./text"; export const requestHandler = () => new Response(text);`,
			"text.ts": fmt.Sprintf("export default %q", text),
		} {
			write(t, filepath.Join(dir, stamp, name), content)
			p.must(os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
		}

		p.must(c.Write(fmt.Sprintf(anyHostSite, "resources "+dir)))
		p.must(c.Start())
		if pod == 1 {
			p.must(p.cli(c, "rollback module m"))
		}
		if got := (probe{environment: "shop"}).send(t, c.Site); got != "good" {
			t.Errorf("pod %d responds with %s, want good", pod, got)
		}

		p.must(c.Stop())
	}
}

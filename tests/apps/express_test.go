//go:build apps

package apps

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// These expressions find the parts of docs/your-caddy.md.
var (
	caddyfileFence = regexp.MustCompile("(?ms)^```caddyfile.*?^```")
	resourcesFence = regexp.MustCompile("(?ms)^```yaml resources.yaml\n(.*?)^```")
	siteBlock      = regexp.MustCompile(`(?ms)^\S[^\n]* \{\n(.*?)^\}`)
	pluginBlock    = regexp.MustCompile(`(?ms)^\t(coraza_waf|tls) \{\n.*?^\t\}`)
	headerUpAdvice = regexp.MustCompile(`(?m)^request_header X-Real-IP .*\n`)
	localAddress   = regexp.MustCompile(`localhost:\d+`)
)

// guideApplication is the address of the application that has routes in the guide.
const guideApplication = "localhost:8081"

// laterRoute is a route that a reader adds outside /api/*. It needs fallthrough, or a wider matcher of dgate.
const laterRoute = "  - {name: later, paths: [/orders/*, /report], service: api, use: [key-auth: {}]}\n"

// forged is the value that the client sends in the headers that the application trusts.
const forged = "forged"

// On each site of docs/your-caddy.md, no spelling of a guarded path reaches Express without a key, and no client sets
// an identity header.
func TestSitesOfGuideGuardExpress(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()

	text, err := os.ReadFile("../../docs/your-caddy.md")
	must(t, err)
	guide := string(text)

	sites := sitesOfGuide(t, guide)
	g := startBeforeExpress(t, guide, sites, "")
	key := g.Consumer("ada")

	for host, directives := range sites {
		t.Run(host, func(t *testing.T) {
			for _, leak := range findLeaks(t, g, host) {
				t.Errorf("%s; want neither the private area nor a user", leak)
			}

			hasRoutes := strings.Contains(directives, "dgate ") || strings.Contains(directives, "dgate\n")
			if hasRoutes {
				wantServed(t, g, visit{host: host, path: "/api/orders", key: key}, "private", "ada")
				wantServed(t, g, visit{host: host, path: "/api/books"}, "public", "")
			}
			if strings.Contains(directives, "\treverse_proxy "+guideApplication) {
				wantServed(t, g, visit{host: host, path: "/health"}, "public", "")
			}
		})
	}

	t.Run("the proxies get no warning", func(t *testing.T) {
		for _, rule := range []string{"hidden-proxy", "unguarded-proxy"} {
			if strings.Contains(g.Log(), rule) {
				t.Errorf("the log has the warning %s, want none", rule)
			}
		}
	})

	t.Run("a matcher or fallthrough covers a later route", func(t *testing.T) {
		const (
			routes = "@routes path /api/* /orders/* /report\n"
			proxy  = "reverse_proxy " + guideApplication + "\n"
		)
		covering := map[string]string{
			"matcher.test": routes + "dgate @routes\n" + proxy,
			"handle.test":  routes + "handle @routes {\ndgate\n}\nhandle {\n" + proxy + "}\n",
			"route.test":   routes + "route {\ndgate @routes\n" + proxy + "}\n",
		}
		for host, directives := range sites {
			if strings.Contains(directives, "fallthrough") {
				covering[host] = directives
			}
		}

		g := startBeforeExpress(t, guide, covering, laterRoute)
		for host := range covering {
			for _, leak := range findLeaks(t, g, host, "/orders", "/orders/1", "/report") {
				t.Errorf("%s: %s; want neither the private area nor a user", host, leak)
			}
			wantServed(t, g, visit{host: host, path: "/health"}, "public", "")
		}
	})
}

// sitesOfGuide returns the directives of each site in the guide, under a host name that tells its line.
func sitesOfGuide(t *testing.T, guide string) map[string]string {
	t.Helper()

	// Rules that would reject this client before it reaches a proxy must not hide a leak.
	admitClient := strings.NewReplacer("192.0.2.0/24", "127.0.0.1")

	sites := map[string]string{}
	for _, fence := range caddyfileFence.FindAllStringIndex(guide, -1) {
		start, end := fence[0], fence[1]
		for _, site := range siteBlock.FindAllStringSubmatch(guide[start:end], -1) {
			whole, directives := site[0], site[1]
			if strings.Contains(directives, "the application got") {
				continue // a stand-in
			}

			offset := start + strings.Index(guide[start:], whole)
			host := fmt.Sprintf("line-%d.test", strings.Count(guide[:offset], "\n")+1)
			directives = pluginBlock.ReplaceAllString(directives, "") // this build has no plugins
			sites[host] = admitClient.Replace(directives)
		}
	}

	if len(sites) == 0 {
		t.Fatal("found no site in the guide")
	}
	return sites
}

// startBeforeExpress serves sites with the guide's resource file, moreRoutes, and the guide's replacement for
// header_up. Express is the guide's application, and a mock stands for all others.
func startBeforeExpress(t *testing.T, guide string, sites map[string]string, moreRoutes string) *fixture.Gateway {
	t.Helper()
	resources := resourcesFence.FindStringSubmatch(guide)
	if resources == nil {
		t.Fatal("found no resources.yaml in the guide")
	}

	express := fixture.StartCounterpart(t, "express/server.js")
	other := harness.NewUpstream(t, "other", harness.HTTP)
	realAddress := func(address string) string {
		if address == guideApplication {
			return express
		}
		return other.URL
	}

	var caddyfile strings.Builder
	caddyfile.WriteString(globalOptions + "dgate {\nresources resources.yaml\n}\n}\n")
	for host, directives := range sites {
		fmt.Fprintf(&caddyfile, "http://%s:{$SITE_PORT} {\n%s%s}\n", host, headerUpAdvice.FindString(guide), directives)
	}

	c := harness.New(t, localAddress.ReplaceAllStringFunc(caddyfile.String(), realAddress))
	fixture.WriteFile(t, c, "resources.yaml", harness.Replace(resources[1], guideApplication, express)+moreRoutes)
	must(t, c.Start())
	return &fixture.Gateway{Caddy: c, T: t}
}

// findLeaks describes the requests without a key that reach the private area of Express, or that it takes for a user's.
// It tries the spellings of paths under /api, and of moreGuarded.
func findLeaks(t *testing.T, g *fixture.Gateway, host string, moreGuarded ...string) []string {
	t.Helper()
	paths := []string{"/", "/health", "/api/books"}
	for _, guarded := range append([]string{"/api", "/api/orders"}, moreGuarded...) {
		paths = append(paths, spellingsOf(guarded)...)
	}

	var leaks []string
	for _, path := range paths {
		for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPost} {
			served := visit{method: method, host: host, path: path}.send(t, g)
			area, user := served.Get("Served-Area"), served.Get("Served-User")
			if area == "private" || user != "" {
				leaks = append(leaks, fmt.Sprintf("%s %s reached the area %q as the user %q", method, path, area, user))
			}
		}
	}
	return leaks
}

// spellingsOf returns paths that an application may serve with the handler for path.
func spellingsOf(path string) []string {
	var spellings []string
	for _, base := range []string{path, strings.ToUpper(path), "/" + path, "/health/.." + path} {
		for _, suffix := range []string{"", "/", "//", "/.", ";v=1", "%2F", `\`} {
			spellings = append(spellings, base+suffix)
		}
	}

	// Caddy's matchers resolve dot segments, but Express does not. The targets lead into each block of the guide.
	for _, parent := range []string{"/..", "/%2e%2e", "/..%2F."} {
		root := path + strings.Repeat(parent, strings.Count(path, "/"))
		for _, target := range []string{"/x", "/health", "/api/books", "/api/live/x"} {
			spellings = append(spellings, root+target)
		}
	}
	return spellings
}

// wantServed checks that Express serves a request from an area, and learns the client's real name and address.
func wantServed(t *testing.T, g *fixture.Gateway, v visit, area, user string) {
	t.Helper()
	served := v.send(t, g)
	for name, want := range map[string]string{"Served-Area": area, "Served-User": user, "Served-IP": "127.0.0.1"} {
		if got := served.Get(name); got != want {
			t.Errorf("GET %s: got %s %q, want %q", v.path, name, got, want)
		}
	}
}

// visit is a request with forged headers. Its method is GET by default, and its API key is optional.
type visit struct {
	method, host, path, key string
}

// send returns the headers of the response.
func (v visit) send(t *testing.T, g *fixture.Gateway) http.Header {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), v.method, g.Site, http.NoBody)
	must(t, err)

	// Opaque is sent as it is, unless it begins with two slashes and so would name a host.
	req.Host = v.host
	req.URL.Opaque = v.path
	if strings.HasPrefix(v.path, "//") {
		req.URL.Opaque = "//" + v.host + v.path
	}

	req.Header.Set("X-User", forged)
	req.Header.Set("X-Real-IP", forged)
	req.Header.Set("CF-IPCountry", "FR") // for the site that blocks countries
	if v.key != "" {
		req.Header.Set("X-API-Key", v.key)
	}

	resp, err := harness.Client.Do(req)
	must(t, err)
	defer resp.Body.Close()

	_, err = io.Copy(io.Discard, resp.Body)
	must(t, err)
	return resp.Header
}

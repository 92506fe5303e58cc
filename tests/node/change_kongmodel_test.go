package node

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var kongRuns = flag.Int("kong-runs", 15, "number of generated Kong configurations")

// kongRoute is a generated route. Each has a service of its own, whose path ends with the route's name.
type kongRoute struct {
	Name     string              `json:"name"`
	Service  string              `json:"service"`
	Paths    []string            `json:"paths,omitempty"`
	Hosts    []string            `json:"hosts,omitempty"`
	Methods  []string            `json:"methods,omitempty"`
	Headers  map[string][]string `json:"headers,omitempty"`
	Priority int                 `json:"regex_priority"`
	Strip    bool                `json:"strip_path"`
	Handling string              `json:"path_handling"`
	Plugins  []map[string]string `json:"plugins,omitempty"`
}

// rank returns how Kong's router ranks one path of the route for a request, or nil, and the part of the path that it
// matches.
func (r kongRoute) rank(path string, request harness.Request) (rank []int, matched string) {
	count := func(b bool) int { return map[bool]int{true: 1}[b] }
	expr, isRegexp := strings.CutPrefix(path, "~")
	host := request.Header.Get("Host")
	at := regexp.MustCompile("^(?:" + expr + ")").FindStringIndex(request.URL)
	if at == nil || (r.Methods != nil && !slices.Contains(r.Methods, request.Method)) ||
		(r.Hosts != nil &&
			!slices.ContainsFunc(r.Hosts, func(h string) bool {
				return h == host || (h[0] == '*' && strings.HasSuffix(host, h[1:]))
			})) {
		return nil, ""
	}

	for name, values := range r.Headers {
		if !strings.EqualFold(request.Header.Get(name), values[0]) {
			return nil, ""
		}
	}

	return []int{
		count(r.Paths != nil) + count(r.Hosts != nil) + count(r.Methods != nil) + count(r.Headers != nil),
		count(r.Hosts != nil && !strings.Contains(strings.Join(r.Hosts, ""), "*")),
		len(r.Headers), count(isRegexp), count(isRegexp) * r.Priority, count(!isRegexp) * len(path),
	}, request.URL[:at[1]]
}

// outcome returns the status of a plugin that responds, or the path that Kong sends upstream.
func (r kongRoute) outcome(path, rule, matched string) string {
	if r.Plugins != nil {
		return map[string]string{"key-auth": "401", "unknown": "501"}[r.Plugins[0]["name"]]
	}
	base, rest := "/"+r.Name, path[1:]
	if r.Strip && matched != "" {
		rest = path[len(matched):]
	}

	switch {
	case r.Handling == "v1":
		return base + rest
	case strings.TrimPrefix(rest, "/") != "":
		return base + "/" + strings.TrimPrefix(rest, "/")
	case path != "/" && strings.HasSuffix(path, "/") && strings.HasPrefix(rule, "~"):
		return base + "/?" // a documented difference: the slash may be lost
	case path != "/" && strings.HasSuffix(path, "/"):
		return base + "/"
	}

	return base
}

// TestImportKongAgainstModel imports generated routes, and checks that each request has the outcome that one of Kong's
// highest-ranking routes gives it. In particular, none reaches the upstream past key-auth or an unknown plugin.
func TestImportKongAgainstModel(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	for seed := range uint64(*kongRuns) {
		random := seedtest.Rand(seed, 1)
		pick := func(from ...string) string { return from[random.IntN(len(from))] }
		some := func(oneIn int, from ...string) []string {
			if random.IntN(oneIn) > 0 {
				return nil
			}
			return slices.Compact([]string{pick(from...), pick(from...)}[:1+random.IntN(2)])
		}

		var routes []kongRoute
		var services []fields
		for i := range 7 {
			r := kongRoute{
				Name: fmt.Sprint("r", i, "_"), Service: fmt.Sprint("s", i), Priority: random.IntN(3),
				Strip: random.IntN(2) == 0, Handling: "v0",
				Paths: some(
					1, "/", "/a", "/a/", "/a/b", "/ab", "/b", "/a/1", `~/a/\d+$`, `~/a/[^/]+/b`, `~/a/.*`, `~/[ab]+`,
					`~/a/b$`, `~/a/\d`, `~/a/[^#?/]+$`,
				),
				Hosts:   some(3, "x.example", "y.example", "*.example", "*.z.example"),
				Methods: some(3, "GET", "POST", "PUT"),
			}
			if r.Hosts != nil && random.IntN(3) == 0 {
				r.Paths = nil
			}

			if !strings.Contains(strings.Join(r.Paths, ""), "~") {
				r.Handling = pick("v0", "v0", "v1")
			}
			if random.IntN(4) == 0 {
				r.Headers = map[string][]string{pick("X-A", "X-B"): {"on"}}
			}
			if name := pick("", "", "", "key-auth", "unknown"); name != "" {
				r.Plugins = []map[string]string{{"name": name}}
			}

			routes, services = append(routes, r), append(services, fields{
				"name": r.Service, "url": up.URL + "/" + r.Name,
			})
		}

		text, _ := json.Marshal(fields{"_format_version": "3.0", "services": services, "routes": routes})
		dir := t.TempDir()
		if code, out := importKong(g, string(text), "--dir", dir); code == 1 {
			t.Fatalf("seed %d: %s\n%s", seed, out, text)
		}
		if out := g.CLI("apply", "-f", dir, "--prune"); !strings.Contains(out, "applied, at") {
			t.Fatalf("seed %d: %s\n%s", seed, out, text)
		}

		for range 100 {
			request := harness.Request{
				Method: pick("GET", "POST", "PUT"),
				URL: pick(
					"/", "/a", "/a/", "/ab", "/ab/", "/a/b", "/a/b/c", "/a/bc", "/a/1", "/a/12", "/a/1/b", "/b", "/b/x",
					"/c", "/a/x%23y",
				),
				Header: http.Header{
					"Host": {pick("x.example", "y.example", "a.z.example", "other.test")},
					"X-A":  {pick("ON", "off")},
					"X-B":  {pick("on", "off")},
				},
			}

			var best []int
			want := []string{"404", "405"}
			for _, r := range routes {
				for _, path := range append(r.Paths, "")[:max(len(r.Paths), 1)] {
					rank, matched := r.rank(path, request)
					if slices.Compare(rank, best) > 0 {
						best, want = rank, nil
					}
					if rank != nil && slices.Equal(rank, best) {
						want = append(want, r.outcome(request.URL, path, matched))
					}
				}
			}

			response := g.Do(request)
			got := fmt.Sprint(response.Status)
			var echo harness.Echo
			if response.Status == http.StatusOK && json.Unmarshal([]byte(response.Body), &echo) == nil {
				got = echo.Path
			}

			// Kong decodes unreserved characters first, so encoding one must not lead to another upstream path.
			if last := len(request.URL) - 1; request.URL[last] != '/' {
				twin, seen := request, harness.Echo{}
				twin.URL = fmt.Sprintf("%s%%%X", request.URL[:last], request.URL[last])
				_ = json.Unmarshal([]byte(g.Do(twin).Body), &seen)
				plain, _ := url.PathUnescape(got)
				path, _ := url.PathUnescape(seen.Path)
				switch path {
				case "", plain: // It was not forwarded, or to the same path.
				case plain + "/" + request.URL[last:]: // A repetition may end before the escape, and leave it there.
				default:
					t.Fatalf("seed %d: the encoded %v reached %s, want %s\n%s", seed, twin, path, got, text)
				}
			}

			if slices.Contains(want, got) || slices.Contains(want, strings.TrimSuffix(got, "/")+"/?") {
				continue
			}

			// Unlike Kong, the gateway rejects /ab if stripping /a turns it into the guarded /a/b. It also
			// redirects /a to the guarded /a/.
			explanation := g.CLI("explain", request.Method, request.Header.Get("Host")+request.URL,
				"-H", "X-A: "+request.Header.Get("X-A"), "-H", "X-B: "+request.Header.Get("X-B"))
			isRejected := got == "400" && strings.Contains(explanation, "ambiguous path")
			isRedirected := got == "302" && strings.Contains(explanation, "redirected to its directory")
			if !isRejected && !isRedirected {
				t.Fatalf("seed %d: %v: got %s, want one of %q\n%s\n%s", seed, request, got, want, text, explanation)
			}
		}
	}
}

package adminext_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// serveSite offers the admin API of an app on a site.
func serveSite(t *testing.T, app *admintest.App, site *adminext.Site) *server {
	t.Helper()
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	if err := site.Provision(ctx); err != nil {
		t.Fatal(err)
	}

	site.Use(app.Handler())
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = site.ServeHTTP(w, r, caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil }))
	}))
	t.Cleanup(srv.Close)
	return &server{app, srv.URL, srv.Client().Transport}
}

// tokenValue is the text of the token that a test has under this name.
func tokenValue(name string) string { return "text-of-the-token-" + name }

// serveLocally serves the same API on the machine of the node, where nobody needs a token.
func (s *server) serveLocally(t *testing.T) *server {
	t.Helper()
	srv := httptest.NewServer(s.Handler())
	t.Cleanup(srv.Close)
	return &server{s.App, srv.URL, srv.Client().Transport}
}

// putTokens stores tokens, each as in "ci: write a b".
func (s *server) putTokens(t *testing.T, tokens ...string) {
	t.Helper()
	for _, token := range tokens {
		name, rights, _ := strings.Cut(token, ": ")
		words := strings.Fields(rights)
		namespaces := `"*"`
		if len(words) > 1 {
			namespaces = `"` + strings.Join(words[1:], `","`) + `"`
		}
		s.setUp(
			t,
			"PUT /dgate/api/v1/token/"+name+` {"role":"`+words[0]+`","namespaces":[`+namespaces+`],"value":"`+
				tokenValue(name)+`"}`,
		)
	}
}

// status is that of a request whose body nobody reads, with what an error says.
func (s *server) status(t *testing.T, method, path, token string) (int, string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context()) // some answers do not end
	defer cancel()
	req := newRequest(t, method, s.url+path).WithContext(ctx)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+tokenValue(token))
	}

	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode < 400 {
		return resp.StatusCode, ""
	}

	text := make([]byte, 1<<10)
	n, _ := resp.Body.Read(text)
	return resp.StatusCode, string(text[:n])
}

// leastTokenFor is the least token for an endpoint, by what people would expect of it: no token for health checks and
// the files of the console; read for what shows, write for what changes resources, admin for tokens and the cluster.
// What is about all namespaces has a star.
func leastTokenFor(endpoint string) string {
	method, path, _ := strings.Cut(endpoint, " /dgate")
	shows := method == "GET" || path == "/api/v1/unlisted" ||
		slices.Contains([]string{"/api/v1/explain", "/raftadmin/VerifyLeader", "/raftadmin/Barrier"}, path)
	command, raft := strings.CutPrefix(path, "/raftadmin/")

	switch {
	case slices.Contains([]string{"/healthz", "/health", "/readyz", "/readyz/traffic", "/readyz/startup"}, path),
		strings.HasPrefix(path, "/console/"):
		return ""
	case strings.HasPrefix(path, "/api/v1/token"),
		slices.Contains(
			[]string{
				"/cluster/token", "/cluster/backup", "/cluster/restore", "/cluster/restore/preview",
				"/cluster/restore/keep-instances", "/cluster/restore/drop-unreadable",
			}, path,
		):
		return "admin"

	case raft &&
		!slices.Contains(
			[]string{
				"AddVoter", "AddNonvoter", "DemoteVoter", "RemoveServer", "LeadershipTransfer",
				"LeadershipTransferToServer", "Snapshot", "Shutdown",
			},
			command,
		):
		return "read*"

	case shows &&
		(strings.HasPrefix(path, "/cluster/") ||
			slices.Contains([]string{"/changelog", "/api/v1/domain/{namespace}/{name}/status"}, path)):
		return "read*"
	case shows:
		return "read"
	case strings.HasPrefix(path, "/cluster/"), raft:
		return "admin"
	case strings.HasPrefix(path, "/api/v1/namespace"), strings.HasPrefix(path, "/api/v1/domain"):
		return "write*"
	}

	return "write"
}

// Each role may use each endpoint that it is for, and no other.
func TestRoles(t *testing.T) {
	order := []string{"", "read", "read*", "write", "write*", "admin"}
	may := map[string][]string{ // what those with a token may do
		"":       {""},
		"reader": {"", "read"}, "readall": {"", "read", "read*"},
		"writer": {"", "read", "write"}, "writeall": {"", "read", "read*", "write", "write*"},
		"root": order,
	}

	s := serveSite(t, admintest.New(t), &adminext.Site{RequireToken: true})
	local := s.serveLocally(t)
	local.setUp(t, `PUT /dgate/api/v1/namespace/a {}`)
	local.putTokens(t, "reader: read a", "readall: read", "writer: write a", "writeall: write", "root: admin")
	path := strings.NewReplacer("{namespace}", "a", "{collection}", "c", "{index}", "1", "{", "", "}", "")

	for _, endpoint := range adminext.Endpoints() {
		need := leastTokenFor(endpoint)
		method, at, _ := strings.Cut(path.Replace(endpoint), " ")
		switch {
		case at == "/dgate": // which a site leaves to others
			at += "/"
		case strings.HasPrefix(at, "/dgate/api/v1/namespace/"):
			at = "/dgate/api/v1/namespace/a"
		}

		for who, allowed := range may {
			status, text := s.status(t, method, at+"?namespace=a&collection=c", who)
			refused := status == http.StatusUnauthorized ||
				(status == http.StatusForbidden && !strings.Contains(text, "send POST"))
			if want := !slices.Contains(allowed, need); refused != want {
				t.Errorf("%s needs %q; with the token %q: %d %s", endpoint, need, who, status, text)
			}
		}
	}
}

package adminext_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A token can be limited to GET by the matchers of a site. Nothing that it can read then has a secret.
func TestReadingShowsNoSecrets(t *testing.T) {
	app := admintest.NewNode(t)
	app.Others.TokenText, app.Others.Data = "dgate1:"+plainSecret, plainSecret
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		app.Handler().ServeHTTP(w, adminext.WithToken(r))
	}))
	t.Cleanup(site.Close)

	s := &server{app, site.URL + "/dgate/", site.Client().Transport}
	if got := s.send(t, "PUT", "api/v1/secret", `{"name":"s","data":"`+plainSecret+`"}`); got.status != 201 {
		t.Fatalf("PUT of the secret = %d %s, want 201", got.status, got.body)
	}
	paths := []string{"api/v1/secret/s", "api/v1/secret/default/s", "raftadmin/Stats"}

	for _, segments := range adminext.NodePaths() {
		if path := strings.Join(segments, "/"); path != "tail" { // which does not end
			paths = append(paths, path)
		}
	}

	for _, kind := range resource.AllKinds {
		paths = append(paths, "api/v1/"+kind.Name+"?namespace=*&collection=c")
	}
	for _, path := range paths {
		if got := s.send(t, "GET", path, ""); strings.Contains(got.body, plainSecret) {
			t.Errorf("GET %s shows a secret: %s", path, got.body)
		}
	}
	if len(app.Others.Calls) > 0 {
		t.Errorf("GET requests caused the cluster operations %v, want none", app.Others.Calls)
	}

	for _, path := range []string{"cluster/token", "cluster/backup"} {
		if got := s.send(t, "GET", path, ""); got.status != 403 || !strings.Contains(got.body, "send POST") {
			t.Errorf("GET %s = %d %s, want 403 with the advice to send POST", path, got.status, got.body)
		}
		if got := s.send(t, "POST", path, ""); got.status != 200 || !strings.Contains(got.body, plainSecret) {
			t.Errorf("POST %s = %d %s, want 200 with the secret", path, got.status, got.body)
		}
	}
}

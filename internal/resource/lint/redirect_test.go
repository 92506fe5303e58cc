package lint

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

func TestRedirectParameter(t *testing.T) {
	for options, want := range map[string]string{
		`{"path": "/users"}`:         "",
		`{"path": "/users/{other}"}`: "",
		`{"path": "/users/{id}"}`:    "{id} literally: write caddy: redir * /users/{path.id}{?query} 302",
		`{"path": "/{shop}/{path.id}", "status": 301}`: "{shop} and {path.id} literally: " +
			"write caddy: redir * /{path.shop}/{path.id}{?query} 301",
		`{"path": "/a/{id}", "host": "b.test", "port": 81}`: "{id} literally: " +
			"write caddy: redir * {scheme}://b.test:81/a/{path.id}{?query} 302",
		`{"prefix": "/a/{id}"}`: "{id} literally: " +
			"write caddy: redir * /a/{path.id}{?query} 302, which replaces the whole path",
		`{"path": "/new/{*}"}`: "{*} literally: write prefix: /new, which keeps the rest of the path",
	} {
		route := &resource.Route{
			Name: "old", Paths: []string{"/u/{id}", "/s/{shop:[a-z]+}/{id}/*"},
			Use: json.RawMessage(`[{"redirect": ` + options + `}]`),
		}
		if want != "" {
			want = "route old: use[0].redirect sends " + want
		}

		var messages []string
		for _, finding := range RouteFindings(route, when.Reads) {
			if finding.Rule == Defect {
				messages = append(messages, finding.Message)
			}
		}
		if got := strings.Join(messages, "\n"); got != want {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
}

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// The error of a reload names the file, the line and the resource, even if only one resource has changed.
func TestReloadErrorNamesResource(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	const valid = `project: site
edition: 2027
services:
  - {name: api, urls: ["http://127.0.0.1:1"]}
routes:
  - {name: books, paths: [/books], service: api, public: true}
  - {name: hello, paths: [/hello], public: true, use: [{caddy: respond hello}]}
`
	c := harness.New(t, probedCaddyfile("", "resources resources.yaml"))
	write := func(text string) {
		mustSucceed(t, os.WriteFile(filepath.Join(c.Dir, "resources.yaml"), []byte(text), 0o600))
	}
	write(valid)
	mustSucceed(t, c.Start())

	tests := []struct{ old, edited, want string }{
		{"service: api", "service: apii", ":6: route default/books: service not found: apii; did you mean api?"},
		{"[/hello]", "[/books]", ":7: route default/hello: paths[0]"},
		{"[/hello]", "[]", `:7: route: paths are required (in route \\\"hello`}, // JSON within JSON
		{"respond hello", "nonsense", ":7: route default/hello: use[0].caddy"},
		{"api, public: true", "api", ":6: route default/books: use: denyByDefault"},
		{
			"services:\n  - {name: api, urls: [\"http://127.0.0.1:1\"]}\n", "",
			":4: route default/books: service refers to service default/api",
		},
	}
	for _, tt := range tests {
		write(harness.Replace(valid, tt.old, tt.edited))
		want := "resources.yaml" + tt.want
		if err := c.Reload(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("reload with %q for %q: %v; want an error with %q", tt.edited, tt.old, err, want)
		}
	}
}

// A node starts with files that would reset a counter, and records an event.
func TestStartKeepsWrittenDocument(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	const files = "project: shop\ncollections: [{name: c}]\ndocuments: [{collection: c, id: n, data: 100}]"
	c := harness.New(t, probedCaddyfile("", "resources resources.yaml"))
	g := &fixture.Gateway{Caddy: c, T: t}
	write := func(text string) {
		mustSucceed(t, os.WriteFile(filepath.Join(c.Dir, "resources.yaml"), []byte(text), 0o600))
	}
	write(files)
	mustSucceed(t, c.Start())
	url := c.Admin + "/dgate/api/v1/document/default/c/n"
	g.Do(harness.Request{Method: "PUT", URL: url, Body: strings.NewReader("107")})

	write(harness.Replace(files, "100", "500"))
	mustSucceed(t, c.Restart())
	mustSucceed(t, c.Reload())
	g.WantText("the document", g.CLI("document", "get", "n", "collection=c"), `"data": 107`)
	g.WantText("the events", g.CLI("stats", "events"), "document default/c/n is kept")
}

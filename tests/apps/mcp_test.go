//go:build apps

package apps

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// fileOfMCPGuide returns the code block of docs/mcp.md that has a file name.
func fileOfMCPGuide(t *testing.T, name string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/mcp.md")
	must(t, err)

	block := regexp.MustCompile("(?ms)^```[a-z]+ " + regexp.QuoteMeta(name) + "\n(.*?)^```").FindSubmatch(guide)
	if block == nil {
		t.Fatalf("found no %s in the guide", name)
	}
	return string(block[1])
}

func TestMCPRecipeServesOfficialSDK(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()

	server := fixture.StartCounterpart(t, "mcp/server.js")
	g := fixture.Start(t, fixture.Caddyfile)
	resources := harness.Replace(fileOfMCPGuide(t, "resources-mcp.yaml"), "localhost:8082", server)
	fixture.WriteFile(t, g.Caddy, "resources.yaml", resources)
	fixture.WriteFile(t, g.Caddy, "tools.ts", fileOfMCPGuide(t, "tools.ts"))
	g.CLI("apply", "-f", filepath.Join(g.Dir, "resources.yaml"))

	const current = "2026-07-28"
	revisions := []string{current, "2025-11-25", "2025-06-18", "2025-03-26"}
	publicURL := harness.Replace(g.Site, "127.0.0.1", "mcp.example.com") + "/mcp"
	args := append([]string{publicURL, g.Consumer("ada")}, revisions...)
	client := fixture.Counterpart(t, "mcp/client.js", args...)
	client.Stderr = t.Output()
	report, err := client.Output()
	must(t, err)

	type outcomes map[string]string
	var got map[string]outcomes
	must(t, json.Unmarshal(report, &got))

	// The code of a JSON-RPC error. An HTTP status in its place would end the session of the Python client.
	const refused = "-32601"
	want := map[string]outcomes{}
	for _, revision := range revisions {
		want[revision] = outcomes{
			"negotiated": revision,
			"tools":      "search delete read",
			"search":     "found",
			"delete":     refused,
			"resources":  refused,
		}
	}
	maps.Copy(want[current], outcomes{"read": "confirmed", "watchTools": "listening", "watchResource": refused})

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("outcomes of the client's actions (-want +got):\n%s", diff)
	}
}

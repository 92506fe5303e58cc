//go:build cluster

package cluster

import (
	"net/http"
	"os"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestShortenerExampleBlamesClientOnlyForBadLinks(t *testing.T) {
	rounds(t, 1, 1)

	source, err := os.ReadFile("../../examples/url-shortener/shortener.ts")
	if err != nil {
		t.Fatal(err)
	}

	c := startCluster(t, 3)
	link := map[string]any{"properties": map[string]any{"url": map[string]any{"pattern": "^https?://"}}}
	c.put("collection/default/links", map[string]any{"schema": link})
	c.put("module/default/shortener", map[string]any{"payload": source, "moduleType": "typescript"})
	c.put("route/default/shortener", map[string]any{"paths": []string{"/"}, "modules": []string{"shortener"}})

	leader := c.awaitLeader()
	followers := c.followers(leader)
	shorten := func(what, url string, want int) {
		t.Helper()
		address := followers[0].Site + "/?url=" + url
		got, err := harness.Do(t.Context(), harness.Request{Method: http.MethodPost, URL: address})
		c.must(err)
		if got.Status != want {
			t.Errorf("%s: got %d %s, want %d", what, got.Status, got.Body, want)
		}
	}

	shorten("a valid link", "https://example.com/a", http.StatusCreated)
	shorten("an invalid link", "ftp://example.com/", http.StatusBadRequest)

	c.must(followers[1].kill())
	c.must(leader.kill())

	// A write that is still sent to the dead leader has an unknown outcome, which is a 500.
	c.must(await(harness.Patience, func() error {
		return followers[0].checkNoLeaderError(http.MethodPut, "/api/v1/document/default/links/probe")
	}))

	shorten("a valid link without a leader", "https://example.com/b", http.StatusServiceUnavailable)
}

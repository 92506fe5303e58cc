package raftstorage

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// TestTell: members tell each other something, and a member that does not know the request says so.
func TestTell(t *testing.T) {
	t.Parallel()
	told := make(chan string, 1)
	c := newCluster(t, 3, func(i int, cfg *Config) {
		if i == 1 {
			cfg.Told = map[string]func(string, []byte) error{"news": func(from string, message []byte) error {
				told <- from + " " + string(message)
				return nil
			}}
		}
	})

	from, one, two := c.nodes[0].Status().ID, c.nodes[1].Status().ID, c.nodes[2].Status().ID
	if others := strings.Join(c.nodes[0].Others(), " "); others != one+" "+two && others != two+" "+one {
		t.Errorf("others: %s", others)
	}
	if err := c.nodes[0].Tell(t.Context(), one, "news", []byte("hello")); err != nil {
		t.Fatal(err)
	}
	if got := <-told; got != from+" hello" {
		t.Errorf("told %q", got)
	}

	for _, id := range []string{two, "nobody"} {
		if err := c.nodes[0].Tell(t.Context(), id, "news", nil); resource.CodeOf(err) != resource.NotFound {
			t.Errorf("tell %s: %v", id, err)
		}
	}

	if others := newSingleNodeCluster(t).nodes[0].Others(); len(others) > 0 {
		t.Errorf("others of a node on its own: %v", others)
	}
}

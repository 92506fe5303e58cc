//go:build cluster

package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestMixedVersionsKeepBaselines has files store a document through one release, and a program write it through the
// other. Both then know that an edited entry would overwrite the program's data.
func TestMixedVersionsKeepBaselines(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)
	c := newCluster(t, 3)
	upgraded, outdated := c.nodes[0], c.nodes[1]
	for _, n := range c.others(upgraded) {
		n.Program = old
	}
	c.start()
	c.putCollection(collection)

	// Each document is a project of its own.
	apply := func(n *node, id, value string) (output string, err error) {
		file := filepath.Join(t.TempDir(), "resources.yaml")
		text := fmt.Sprintf("project: %s\ndocuments: [{id: %[1]s, collection: %s, data: %s}]", id, collection, value)
		c.must(os.WriteFile(file, []byte(text), 0o600))

		out, err := n.Command(t.Context(), "dgate-cli", "apply", "-f", file).CombinedOutput()
		return string(out), err
	}

	for _, tt := range []struct {
		id             string
		seeder, writer *node
	}{
		{"seeded-by-the-old", outdated, upgraded},
		{"seeded-by-the-new", upgraded, outdated},
	} {
		if output, err := apply(tt.seeder, tt.id, "seeded"); err != nil {
			t.Fatalf("apply %s: %v\n%s", tt.id, err, output)
		}
		c.awaitSameState()

		_, err := tt.writer.askOK(http.MethodPut, documentPath(tt.id), quote("written"))
		c.must(err)
		c.awaitSameState()

		for _, n := range []*node{upgraded, outdated} {
			output, err := apply(n, tt.id, "edited")
			if err == nil || !strings.Contains(output, "overwritten-edit") {
				t.Errorf("edit of %s on %s: got %v and\n%s\nwant overwritten-edit", tt.id, n.name, err, output)
			}
		}
	}
}

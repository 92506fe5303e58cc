package node

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// TestMetricsAreDocumented compares the metrics with the table of docs/metrics.md, both ways.
func TestMetricsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}

	documented := map[string]bool{}
	for line := range strings.Lines(string(page)) {
		if cell, _, _ := strings.Cut(line, " | "); strings.HasPrefix(cell, "| `dgate_") {
			for _, name := range regexp.MustCompile("`(dgate_\\w+)`").FindAllStringSubmatch(cell, -1) {
				documented[name[1]] = true
			}
		}
	}

	described := make(chan *prometheus.Desc)
	go func() {
		New(Key{Memory: true}).metrics.Describe(described)
		close(described)
	}()

	for desc := range described {
		name := regexp.MustCompile(`fqName: "(\w+)"`).FindStringSubmatch(desc.String())[1]
		if !documented[name] {
			t.Errorf("docs/metrics.md lacks %s", name)
		}
		delete(documented, name)
	}

	for name := range documented {
		t.Errorf("docs/metrics.md has %s, which does not exist", name)
	}
}

package resource_test

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The project is read from the end of the stored data, where a document must not be able to imitate it.
func TestProjectOf(t *testing.T) {
	longest := strings.Repeat("a", resource.MaxNameLength)
	for _, project := range []string{"", "shop", longest + "/" + longest} {
		for _, content := range []string{`1`, `"x"`, `{"a":1,"project":"x"}`, `",\"project\":\"x"`} {
			data, err := resource.Encode(resource.InProject(&resource.Document{Data: []byte(content)}, project))
			if got := resource.ProjectOf(data); err != nil || got != project {
				t.Errorf("%s has the project %q: %v", data, got, err)
			}
		}
	}
}

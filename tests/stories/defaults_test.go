package stories

import (
	"maps"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// withDefaults returns the fields of a namespace as an edition completes them.
func withDefaults(written, defaults map[string]any) map[string]any {
	all := maps.Clone(defaults)
	maps.Copy(all, written)
	return all
}

func TestStartingPointsHaveTheSafeDefaults(t *testing.T) {
	names, err := filepath.Glob("../../examples/*/resources.yaml")
	if err != nil || len(names) == 0 {
		t.Fatal("no examples: ", err)
	}

	names = append(names, "../../packaging/resources.d/project.yaml")
	for _, dir := range []string{"caddymodule/command/template", "deploy/helm"} {
		names = append(names, "../../"+dir+"/resources.yaml")
	}
	files := map[string]string{
		"the README": between(t, read(t, "../../README.md"), "```yaml\n", "```"),
	}

	for _, name := range names {
		files[name] = read(t, name)
	}
	var want map[string]any
	data, err := resource.MarshalUnescaped(resource.SafeNamespace(""))
	if err != nil {
		t.Fatalf("encoding the safe namespace: %v", err)
	}
	if err := yaml.Unmarshal(data, &want); err != nil {
		t.Fatalf("decoding the safe namespace %s: %v", data, err)
	}

	for name, text := range files {
		var file struct {
			Project    string
			Edition    int
			Namespaces []map[string]any
		}

		if err := yaml.Unmarshal([]byte(text), &file); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if file.Project == "" {
			t.Errorf("%s names no project, want one", name)
		}
		if len(file.Namespaces) == 0 && file.Edition == 0 {
			t.Errorf("%s has neither an edition nor a namespace, want one of them", name)
		}

		for _, got := range file.Namespaces {
			if file.Edition != 0 {
				got = withDefaults(got, want)
			}
			got["name"] = ""
			delete(got, "use")
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", name, diff)
			}
		}
	}
}

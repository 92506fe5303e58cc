package manifest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func TestPlaces(t *testing.T) {
	file := filepath.Join(unpack(t, `-- f.yaml --
modules:
  - name: m
    payload_file: m.ts
  - {name: both, payloadFile: m.ts}
  - {name: both, namespace: other, payloadFile: other.ts}
-- m.ts --
export const a = 1;
-- other.ts --
export const b = 1;
`), "f.yaml")

	resources, err := Load([]string{file}, environment)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ namespace, name, field, want string }{
		{"default", "m", "payload", file + ":3: "},
		{"default", "m", "", file + ":2: "},
		{"default", "more", "payload", ""},
		{"default", "both", "payload", file + ":4: "},
		{"other", "both", "payload", file + ":5: "},
	} {
		got := placeOf(resources, resource.Key{Kind: "module", Namespace: tt.namespace, Name: tt.name}, tt.field)
		if got != tt.want {
			t.Errorf("the place of field %q of %s/%s = %q, want %q", tt.field, tt.namespace, tt.name, got, tt.want)
		}
	}

	for namespace, want := range map[string]string{"default": "m.ts", "other": "other.ts"} {
		got, line, column := resources.Places().InCode("module " + namespace + "/both: payload: both.ts:1:7: is odd")
		if filepath.Base(got) != want {
			t.Errorf("InCode places the error of %s/both in %q, want %s", namespace, got, want)
		}
		if line != 1 || column != 7 {
			t.Errorf("InCode places the error of %s/both at %d:%d, want 1:7", namespace, line, column)
		}
	}
}

// Resources that begin on one line are told apart, also in minified JSON.
func TestPlacesOnOneLine(t *testing.T) {
	dir := unpack(t, `-- flow.yaml --
services: [{name: a, retries: 1, urls: [http://a]}, {name: b,
  retries: 2, urls: [http://b]}]
-- min.json --
{"services":[{"name":"a","retries":1,"urls":["http://a"]},{"name":"b",
"retries":2,"urls":["http://b"]}]}
`)

	for _, name := range []string{"flow.yaml", "min.json"} {
		file := filepath.Join(dir, name)
		resources, err := Load([]string{file}, environment)
		if err != nil {
			t.Fatal(err)
		}

		for service, want := range map[string]string{"a": ":1: ", "b": ":2: "} {
			got := placeOf(resources, resource.Key{Kind: "service", Namespace: "default", Name: service}, "retries")
			if got != file+want {
				t.Errorf("got %s, want %s", got, file+want)
			}
		}
	}
}

// A pipe cannot be read again for the line of a field: that would wait for another writer.
func TestPlacesInPipe(t *testing.T) {
	if testing.Short() {
		t.Skip("runs mkfifo")
	}
	pipe := filepath.Join(t.TempDir(), "f.yaml")
	if err := exec.CommandContext(t.Context(), "mkfifo", pipe).Run(); err != nil {
		t.Skip(err)
	}

	written := make(chan error, 1)
	go func() { written <- os.WriteFile(pipe, []byte("services:\n  - name: s\n    urls: [http://a]\n"), 0o600) }()
	resources, err := Load([]string{pipe}, environment)
	if err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil {
		t.Fatal(err)
	}

	service := resource.Key{Kind: "service", Namespace: "default", Name: "s"}
	if got, want := placeOf(resources, service, "urls"), pipe+":2: "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// placeOf returns what is put in front of a warning about a field.
func placeOf(resources Resources, key resource.Key, field string) string {
	return resources.Places().WithPlace(lint.Finding{Resource: lint.Resource(key), Field: field}).Message
}

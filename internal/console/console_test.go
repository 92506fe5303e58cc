package console

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func get(t *testing.T, name string, header ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest("GET", "/dgate/console/"+name, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	if err := Serve(w, r, name); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestServe(t *testing.T) {
	size := 0
	for name := range contentTypes {
		plain, packed := get(t, name), get(t, name, "Accept-Encoding", "gzip, br")
		size += packed.Body.Len()
		body, err := gzip.NewReader(packed.Body)
		if err != nil {
			t.Fatal(err)
		}

		text, err := io.ReadAll(body)
		switch {
		case err != nil:
			t.Errorf("decompressing %s: %v", name, err)
		case string(text) != plain.Body.String():
			t.Errorf("decompressed %s differs (%d bytes), want the %d plain bytes", name, len(text), plain.Body.Len())
		case len(text) == 0:
			t.Errorf("GET %s returned an empty body, want content", name)
		}

		if again := get(t, name, "If-None-Match", plain.Header().Get("ETag")); again.Code != 304 {
			t.Errorf("GET %s with its ETag: status %d, want 304", name, again.Code)
		}
	}
	if size > 200<<10 {
		t.Errorf("the console has %d bytes on the wire, want at most 200 KiB", size)
	}
}

// Every kind and built-in policy links to a page and a heading that exist.
func TestDocsLinks(t *testing.T) {
	source, err := sources.ReadFile("app/shared/docs.ts")
	if err != nil {
		t.Fatal(err)
	}

	linked := map[string]bool{}
	for _, m := range regexp.MustCompile(`\["(.+)", "(.+\.md)#?(.*)"\]`).FindAllStringSubmatch(string(source), -1) {
		linked[m[1]] = true
		page, err := os.ReadFile("../../docs/" + m[2])
		if err != nil {
			t.Errorf("reading the page of the link %s: %v", m[0], err)
			continue
		}

		hyphenated := strings.ReplaceAll(strings.ToLower(string(page)), " ", "-")
		if m[3] != "" && !strings.Contains(hyphenated, "#-"+m[3]+"\n") {
			t.Errorf("the link of %s is broken: want a heading for #%s in %s", m[1], m[3], m[2])
		}
	}

	for _, k := range resource.AllKinds {
		if !linked[k.Name] {
			t.Errorf("kind %s has no link", k.Name)
		}
	}

	policies, err := policyinfo.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range policies {
		if !linked[p.Name] {
			t.Errorf("policy %s has no link", p.Name)
		}
	}
}

// Forms are made of the registry alone.
func TestRegistry(t *testing.T) {
	var registry struct {
		Kinds    []kind
		Policies []struct{ Name string }
	}

	data, err := registryJSON()
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &registry); err != nil {
		t.Fatal(err)
	}
	if app := get(t, "app.js").Body.String(); !strings.Contains(app, registry.Kinds[0].Help) {
		t.Error("the script lacks the registry")
	}
	if len(registry.Kinds) != len(resource.AllKinds) {
		t.Fatalf("the registry has %d kinds, want %d", len(registry.Kinds), len(resource.AllKinds))
	}
	if len(registry.Policies) == 0 {
		t.Fatal("the registry has no policies, want the built-in ones")
	}

	route := registry.Kinds[slices.IndexFunc(registry.Kinds, func(k kind) bool { return k.Name == "route" })]
	if i := slices.IndexFunc(route.Fields, func(f field) bool {
		return f.Name == "service"
	}); route.Fields[i].Refers != "service" {
		t.Errorf("a route's service field is %+v, want it to refer to the kind service", route.Fields[i])
	}
}

package manifest

import (
	"os"
	"strings"
	"testing"
)

func TestProjectDirectory(t *testing.T) {
	dir := unpack(t, `-- compose.yaml --
services: {web: {image: shop}}
-- docker-compose.prod.yml --
services: {web: {ports: !reset []}}
-- wrangler.json --
{"name": "shop", "routes": ["example.com/*"]}
-- api.yaml --
servers: [{url: /}]
openapi: 3.0.0
-- old.json --
{"swagger": "2.0", "security": [{"key": []}]}
-- compose-api.yaml --
consumers: [{name: a}]
-- .git/a.yaml --
routes: []
-- node_modules/a.yaml --
routes: []
-- chart/values.yaml --
image: shop
secrets: []
-- teams/a/routes.yaml --
routes: []
`)

	files, err := Reader{}.Read([]string{dir})
	if err != nil {
		t.Fatalf("Read of a directory with other programs' files = %v, want no error", err)
	}
	if len(files.Resources) != 1 {
		t.Errorf("Read found the resources %+v, want only the one of compose-api.yaml", files.Resources)
	}
	if len(files.SkippedFiles) != 5 {
		t.Errorf("Read skipped %q, want the 5 files of other programs", files.SkippedFiles)
	}

	if _, err := (Reader{}).Read([]string{dir + "/compose.yaml"}); err == nil {
		t.Error("Read of compose.yaml by name succeeded, want an error")
	}
	if err := os.Symlink("..", dir+"/teams/loop"); err != nil {
		t.Fatal(err)
	}

	for pattern, want := range map[string]string{
		"":               "routes.yaml lists resources, but subdirectories",
		"/*.yaml":        "routes.yaml lists resources, but subdirectories",
		"/teams/a/*.yml": "routes.yaml lists resources, but no pattern matches its extension",
	} {
		found := UnreadFileWarnings([]string{dir + pattern})
		if len(found) != 1 ||
			!strings.Contains(found[0].Message, want) {
			t.Errorf("UnreadFileWarnings(%q) = %v, want one warning with %q", pattern, found, want)
		}
	}

	for _, patterns := range [][]string{
		{dir, dir + "/teams/*/*.yaml"}, {dir + "/teams/a"}, {dir + "/compose-api.yaml", Stdin},
	} {
		if found := UnreadFileWarnings(patterns); found != nil {
			t.Errorf("UnreadFileWarnings(%q) = %s, want none", patterns, found)
		}
	}
}

// If such a file were skipped, --prune would delete its resources.
func TestStrayKeyDoesNotHideResources(t *testing.T) {
	for _, stray := range []string{"openapi: api.yaml", "swagger: true", `_format_version: "3.0"`} {
		for _, list := range []string{"consumers", "consumerz"} {
			dir := unpack(t, "-- a.yaml --\n"+stray+"\n"+list+": [{name: a}]\n")
			if files, err := (Reader{}).Read([]string{dir}); err == nil {
				t.Errorf("%s beside %s: got %+v, want an error", stray, list, files)
			}
		}
	}
}

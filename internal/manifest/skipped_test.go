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
	if err != nil || len(files.Resources) != 1 || len(files.SkippedFiles) != 5 {
		t.Errorf("got %+v, %v", files, err)
	}
	if _, err := (Reader{}).Read([]string{dir + "/compose.yaml"}); err == nil {
		t.Error("a named file was skipped")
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
			t.Errorf("%q: %v, want %q", pattern, found, want)
		}
	}

	for _, patterns := range [][]string{
		{dir, dir + "/teams/*/*.yaml"}, {dir + "/teams/a"}, {dir + "/compose-api.yaml", Stdin},
	} {
		if found := UnreadFileWarnings(patterns); found != nil {
			t.Errorf("%s: %s", patterns, found)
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

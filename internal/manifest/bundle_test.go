package manifest

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// TestSiblingImportIsBundledUnlessAModule checks when "./util" is a file and when it is another module.
func TestSiblingImportIsBundledUnlessAModule(t *testing.T) {
	const route = "routes: [{name: r, paths: [/], methods: [GET], "
	for later, wantBundled := range map[string]bool{
		route + "modules: [app]}]":                                    true,
		route + "use: [{module: app}]}]":                              true,
		"namespaces: [{name: default, use: [{module: app}]}]":         true,
		route + "modules: [app]}, {name: o, modules: [other, util]}]": true,
		route + "modules: [app, util]}]":                              false,
		route + "modules: [app, util.ts]}]":                           false,
		route + "use: [{module: app}], modules: [util]}]":             false,
		route + "modules: [app]}, {name: o, modules: [app, util]}]":   false,
		route + "namespace: other, modules: [app]}]":                  false,
		"routes: []": false,
	} {
		dir := unpack(t, `
-- a.yaml --
modules: [{name: app, payloadFile: index.ts}]
-- b.yaml --
`+later+`
-- index.ts --
export { word } from "./util.js"
-- util.ts --
export const word = "from the file"
`)

		objs, err := Load([]string{dir}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range objs {
			m, ok := r.Object.(*resource.Module)
			if !ok {
				continue
			}

			if strings.Contains(string(m.Payload), "from the file") != wantBundled {
				t.Errorf("%s: loaded the payload\n%s\nwant util.ts bundled: %t", later, m.Payload, wantBundled)
			}
			if (m.Type == resource.JavaScript) != wantBundled {
				t.Errorf("%s: loaded a module of type %q, want JavaScript: %t", later, m.Type, wantBundled)
			}
		}
	}
}

func TestPlaceInBundle(t *testing.T) {
	dir := unpack(t, `
-- gateway/a.yaml --
modules: [{name: app, payloadFile: index.ts}]
-- gateway/index.ts --
export * from "../shared/app"
-- shared/app.ts --
export const word = caches
`)

	objs, err := Load([]string{filepath.Join(dir, "gateway")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := filepath.Join(dir, "shared", "app.ts")
	file, line, column := objs.Places().InCode("module default/app: payload: shared/app.ts:1:21: wrong")
	if file != want {
		t.Errorf("InCode places the error in %q, want %q", file, want)
	}
	if line != 1 || column != 21 {
		t.Errorf("InCode places the error at %d:%d, want 1:21", line, column)
	}

	warning := lint.UndefinedGlobal.At(objs[0].Key(), "payload", "module app: shared/app.ts:1:21: wrong")
	file, line, column = objs.Places().OfFinding(warning)
	if file != want {
		t.Errorf("OfFinding places the warning in %q, want %q", file, want)
	}
	if line != 1 || column != 21 {
		t.Errorf("OfFinding places the warning at %d:%d, want 1:21", line, column)
	}
}

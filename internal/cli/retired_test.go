package cli_test

import (
	"strings"
	"testing"
)

// threeSettings are the safe defaults without the retired ones.
const threeSettings = "namespaces: [{denyByDefault: true, preserveHost: true, errors: json}]\n"

// Older nodes of a cluster protect requests only if the retired settings are stored.
func TestSafeDefaultsStoreRetiredSettings(t *testing.T) {
	for _, file := range []string{editionLine, editionLine + "namespaces: [{}]\n", editionLine + threeSettings} {
		sh := newShell(t, nil)
		sh.applyText(t, file+shopRoute, "", 0)
		sh.mustRun(t, "namespace create shop --safe-defaults")

		for _, name := range []string{"default", "shop"} {
			if got := sh.safeNamespace(t, name); !got.StrictPaths || !got.StrictGuards {
				t.Errorf("after applying %q, a namespace is %+v, want strictPaths and strictGuards", file, got)
			}
		}
	}
}

func TestRetiredSettingsCanBeLeftOut(t *testing.T) {
	const routes = `project: shop
services: [{name: app, urls: ["http://app.test"]}]
routes:
- {name: site, paths: [/*], service: app, public: true}
- {name: admin, paths: [/admin/*], service: app, use: [key-auth: {}]}
`
	t.Run("of a file", func(t *testing.T) {
		sh := newShell(t, nil)
		sh.applyText(t, fiveSettings+routes, "--strict", 0)
		sh.applyText(t, fiveSettings+routes, "--strict", 0, "nothing to change")
		sh.applyText(t, threeSettings+routes, "--strict", 0, "~ namespace default")
	})

	t.Run("although a command has set them", func(t *testing.T) {
		sh := newShell(t, nil)
		sh.applyText(t, threeSettings+routes, "--strict", 0)
		sh.mustRun(t, "namespace set default --safe-defaults")
		sh.applyText(t, threeSettings+routes, "--strict", 0, "~ namespace default")
	})

	t.Run("of a namespace that another project needs for its edition", func(t *testing.T) {
		sh := newShell(t, nil)
		sh.applyText(t, threeSettings+routes, "--strict", 0)
		const blog = "project: blog\nroutes: [{name: blog, paths: [/blog], service: app, public: true}]\n"
		sh.applyText(t, editionLine+blog, "--strict", 0)
		sh.applyText(t, threeSettings+routes, "--strict", 0, "nothing to change")
	})
}

func TestRetiredSettingsAreNotOffered(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "namespace create shop strictPaths=true strictGuards=true")

	for _, line := range []string{
		"namespace create --help", "namespace set shop nonsense=1", "namespace list -o table",
	} {
		got := sh.run(t, line)
		text := strings.ToLower(got.Stdout + got.Stderr)
		showsRetired := strings.Contains(text, "paths") || strings.Contains(text, "strictguards")
		if !strings.Contains(text, "name") || showsRetired {
			t.Errorf("%s printed %+v, want the fields without the retired ones", line, got)
		}
	}
}

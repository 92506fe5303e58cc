package npm_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
)

// mount writes files as Kubernetes does, or as plain files if stamp is empty.
func mount(t *testing.T, dir, stamp string, files map[string]string) {
	t.Helper()
	links := map[string]string{"..data": stamp}
	for name, code := range files {
		write(t, filepath.Join(dir, stamp, name), code)
		first, _, _ := strings.Cut(name, "/")
		links[first] = filepath.Join("..data", first)
	}
	if stamp == "" {
		return
	}

	for name, target := range links {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
}

func bundleInVolume(t *testing.T, root, stamp, code string) string {
	t.Helper()
	mount(t, filepath.Join(root, "shared"), stamp, map[string]string{"word.ts": "export const word = 1"})
	mount(t, filepath.Join(root, "config"), stamp, map[string]string{
		"main.ts": code, "stored.ts": "export const word = 2", "near.ts": reexportFrom("./stored"),
		"index.js": "exports.word = 3", "lib/deep.ts": "export const word = 4",
	})

	bundle, ok, err := npm.File{
		Path: filepath.Join(root, "config", "main.ts"), Code: []byte(code),
		IsDGateModule: func(path string) bool { return path == "./stored" },
	}.Bundle()
	if err != nil || !ok {
		t.Fatalf("%s is not bundled: %v", code, err)
	}

	return string(bundle)
}

func TestVolumeIsBundledLikePlainFiles(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"./near", "./index", "./lib/deep", "../shared/word"} {
		plain := bundleInVolume(t, t.TempDir(), "", reexportFrom(path))
		if diff := cmp.Diff(plain, bundleInVolume(t, t.TempDir(), "..2026_01_01.1", reexportFrom(path))); diff != "" {
			t.Errorf("%s (-plain +mounted):\n%s", path, diff)
		}
	}
}

func TestVolumeWithLinkedPackages(t *testing.T) {
	t.Parallel()
	code := reexportFrom("dep") + `export * as deep from "./lib/deep";`
	first := bundleInVolume(t, filepath.Join(writeWorkspace(t), "app"), "..2026_01_01.1", code)
	second := bundleInVolume(t, filepath.Join(writeWorkspace(t), "app"), "..2026_01_02.2", code)
	if first != second || !strings.Contains(first, "nested word") {
		t.Errorf("the bundles must be equal, and have the package's dependency:\n%s\n%s", first, second)
	}
}

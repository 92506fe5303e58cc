package command

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
)

func TestDevWatchesOnlyItsInputs(t *testing.T) {
	d := &dev{dir: t.TempDir()}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(d.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("r.yaml", `{modules: [{name: m, payloadFile: m.ts}], secrets: [{name: s, data: "{file.key}"}]}`)
	write("routes.yaml", `routes: [{name: r, paths: [/], modules: [m]}]`)
	write("m.ts", `export * from "./lib";`)
	write("lib.ts", `export const requestHandler = () => {};`)
	write("key", "secret")
	_, err := (manifest.Reader{LookupEnv: os.LookupEnv, OnDependency: d.imported.Add}).Read([]string{d.dir})
	if err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]bool{
		"dev.log": false, "out.txt": false, "r.yaml": true, "new.yml": true, "m.ts": true, "lib.ts": true, "key": true,
	} {
		before := d.fileStamps()
		write(name, "x")
		if got := !slices.Equal(before, d.fileStamps()); got != want {
			t.Errorf("writing %s applies the files: %t, want %t", name, got, want)
		}
	}
}

func TestDevPrintsAddressesThatClientsCanUse(t *testing.T) {
	for listen, want := range map[string]string{
		":8080": "localhost:8080", "0.0.0.0:8080": "localhost:8080", "[::1]:8080": "[::1]:8080",
	} {
		if got := connectAddress(listen); got != want {
			t.Errorf("for --listen %s, dev prints %s, want %s", listen, got, want)
		}
	}
}

func TestAddressResolvesPortZero(t *testing.T) {
	got, err := findFreeAddress("127.0.0.1:0", true)
	if err != nil || got == "127.0.0.1:0" {
		t.Errorf("got %q, %v; want the port that the system chose", got, err)
	}
}

package caddymodule

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
)

func TestMisreadVariableIsDefect(t *testing.T) {
	file := filepath.Join(t.TempDir(), "caddy.env")
	if err := os.WriteFile(file, []byte("CUT=abc#def\nFROM_SHELL=abc#def\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CUT", "abc")
	t.Setenv("FROM_SHELL", "abc#def")

	faults := findMisreadVariables([]string{"caddy", "run", "--envfile", file})
	if len(faults) != 1 || faults["CUT"] == nil {
		t.Errorf("the misread variables are %v, want only CUT", faults)
	}

	const secrets = `secrets: [{name: cut, data: "{env.CUT}"}, {name: whole, data: "{env.FROM_SHELL}"}]`
	reader := manifest.Reader{LookupEnv: os.LookupEnv, EnvFaults: faults, Stdin: strings.NewReader(secrets)}
	files, err := reader.Read([]string{manifest.Stdin})
	if err != nil {
		t.Fatal(err)
	}
	got := files.Defects
	if len(got) != 1 || got[0].Resource.Name != "cut" || !strings.Contains(got[0].Message, "caddy.env:1") {
		t.Errorf("the defects are %v, want one of the secret cut that names caddy.env:1", got)
	}
}

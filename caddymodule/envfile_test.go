package caddymodule

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestMisreadVariablesAreLogged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "caddy.env")
	if err := os.WriteFile(file, []byte("CUT=abc#def\nFROM_SHELL=abc#def\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CUT", "abc")
	t.Setenv("FROM_SHELL", "abc#def")

	core, logs := observer.New(zap.ErrorLevel)
	app := &App{logger: zap.New(core)}
	app.logMisreadVariables([]string{"caddy", "run", "--envfile", file})

	got := logs.All()
	if len(got) != 1 || !strings.Contains(got[0].ContextMap()["error"].(string), "caddy.env:1: the value of CUT") {
		t.Errorf("the log has %v, want one error about CUT", got)
	}
}

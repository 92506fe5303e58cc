package main

import (
	"os/exec"
	"strings"
	"testing"
)

// The program is small because it links none of these.
func TestCLILinksNoHeavyDependencies(t *testing.T) {
	if testing.Short() {
		t.Skip("runs go list")
	}
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()
	if err != nil {
		t.Skip("go list does not work here:", err)
	}

	for pkg := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(pkg, "github.com/hashicorp/golang-lru/") { // a map and a list, without dependencies
			continue
		}
		for _, heavy := range []string{
			"github.com/caddyserver/", "github.com/dop251/goja", "github.com/hashicorp/", "go.etcd.io/",
		} {
			if strings.HasPrefix(pkg, heavy) {
				t.Errorf("dgate-cli links %s", pkg)
			}
		}
	}
}

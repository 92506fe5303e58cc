package cli_test

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Scripts rely on the flag, so this list must never change, even if new projects get further settings.
func TestSafeDefaultsAreFrozen(t *testing.T) {
	sh := newShell(t, nil)
	sh.run(t, "namespace create shop --safe-defaults")
	var got map[string]any
	if err := json.Unmarshal([]byte(sh.run(t, "namespace get shop").Stdout), &got); err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"name", "version", "createdAt", "updatedAt"} {
		delete(got, field)
	}
	want := map[string]any{
		"denyByDefault": true, "strictGuards": true, "strictPaths": true, "preserveHost": true, "errors": "json",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("settings (-want +got):\n%s", diff)
	}
}

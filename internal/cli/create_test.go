package cli_test

import (
	"encoding/json"
	"strings"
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
	want := map[string]any{"denyByDefault": true, "preserveHost": true, "errors": "json"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("settings (-want +got):\n%s", diff)
	}
}

func TestSetSafeDefaultsKeepsOtherFields(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "namespace create shop tags=eu", "namespace set shop --safe-defaults --dry-run")
	if got := sh.run(t, "namespace get shop").Stdout; strings.Contains(got, "denyByDefault") {
		t.Errorf("a dry run has stored %s", got)
	}

	sh.mustRun(t, "namespace set shop --safe-defaults preserveHost=false")

	got := sh.run(t, "namespace get shop").Stdout
	if !strings.Contains(got, "denyByDefault") {
		t.Errorf("after --safe-defaults the namespace is %s, want denyByDefault", got)
	}
	if !strings.Contains(got, `"eu"`) {
		t.Errorf("after --safe-defaults the namespace is %s, want it to keep the tag eu", got)
	}
	if !strings.Contains(got, `"preserveHost": false`) {
		t.Errorf("after --safe-defaults preserveHost=false the namespace is %s, want that value", got)
	}
}

func TestCreateIfAbsent(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "consumer create ada plan=free --if-absent", "consumer set ada plan=gold suspended=true")

	again := sh.run(t, "consumer create ada plan=free --if-absent")
	if again.Code != 0 || !strings.Contains(again.Stderr, "already exists") {
		t.Errorf("creating an existing consumer = %+v, want exit code 0 and 'already exists'", again)
	}
	if !strings.Contains(again.Stdout, "gold") {
		t.Errorf("creating an existing consumer printed %q, want its stored plan gold", again.Stdout)
	}
	if got := sh.run(t, "consumer get ada").Stdout; !strings.Contains(got, "suspended") {
		t.Errorf("after create --if-absent the consumer is %s, want it still suspended", got)
	}

	const createKey = "key create ada-1 consumer=ada --if-absent"
	if first := sh.run(t, createKey+" -o value"); first.Code != 0 || first.Stdout == "" {
		t.Errorf("creating a new key = %+v, want exit code 0 and its value", first)
	}
	if second := sh.run(t, createKey); second.Code != 0 || strings.TrimSpace(second.Stdout) != "" {
		t.Errorf("creating an existing key = %+v, want exit code 0 and nothing on stdout", second)
	}
	value := sh.run(t, createKey+" -o value")
	if value.Code == 0 || !strings.Contains(value.Stderr, "nothing to print") {
		t.Errorf("creating an existing key with -o value = %+v, want a failure with 'nothing to print'", value)
	}

	if invalid := sh.run(t, "key create bob-1 consumer=bob --if-absent"); invalid.Code == 0 {
		t.Errorf("creating a key of an unknown consumer = %+v, want a failure", invalid)
	}
}

func TestCreateClearsNoFieldOfConsumer(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "consumer create ada", "consumer create ada plan=free", "consumer create ada plan=gold")
	sh.mustRun(t, "consumer set ada suspended=true data:=42")

	sh.expectOutput(t, "consumer create ada", 1, "would clear its plan, data", "--yes")
	sh.expectOutput(t, "consumer get ada", 0, "gold", "42", "suspended")

	sh.mustRun(t, "consumer create ada plan=team data:=42")
	sh.expectOutput(t, "consumer get ada", 0, "team", "suspended")
	sh.mustRun(t, "consumer create ada --yes")
	sh.expectOutput(t, "consumer get ada", 0, "!team", "suspended")
}

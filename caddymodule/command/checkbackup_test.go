package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// backupOf returns a backup with resources that were not validated.
func backupOf(t *testing.T, objs ...resource.Object) []byte {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	db, err := state.Open(t.TempDir(), state.Options{})
	must(err)
	defer db.Close()
	for i, obj := range append([]resource.Object{&resource.Namespace{Name: "default"}}, objs...) {
		op, err := state.Put(obj, state.Condition{})
		must(err)
		data, err := (&state.Command{Ops: []state.Op{op}, Time: time.Now()}).Encode()
		must(err)
		must(db.Apply([]state.Entry{{Index: uint64(i + 1), Term: 1, Data: data}})[0].Err)
	}

	var backup bytes.Buffer
	_, err = db.Backup(&backup, time.Now())
	must(err)
	return backup.Bytes()
}

func routeWith(name, path, use string) *resource.Route {
	return &resource.Route{
		Name: name, Namespace: "default", Paths: []string{path}, Methods: []string{"*"}, Use: json.RawMessage(use),
	}
}

func checkInput(t *testing.T, input []byte) string {
	t.Helper()
	var out bytes.Buffer
	cmd := checkCommand()
	cmd.SetContext(t.Context())
	cmd.SetIn(bytes.NewReader(input))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := runCheck(cmd, []string{"-"}, &variables{}, "default", lint.Options{Strict: true})
	return fmt.Sprint(out.String(), err)
}

func TestCheckBackup(t *testing.T) {
	valid := backupOf(t, routeWith("files", "/{name}.pdf", `[{"caddy":"vars a b"},{"caddy":"respond ok"}]`))
	for name, tt := range map[string]struct {
		input []byte
		want  []string
	}{
		"valid":     {valid, []string{"2 resources are valid\n<nil>"}},
		"truncated": {valid[:len(valid)-9], []string{"error: -: read backup"}},
		"encrypted": {[]byte("age-encryption.org/v1\n"), []string{"age -d"}},
		"rejected": {
			backupOf(t, routeWith("a", "/a", `[{"plugin":{}}]`), routeWith("b", "/b", `[{"plugin":{}}]`)),
			[]string{"error: route default/a: ", "error: route default/b: "},
		},
	} {
		got := checkInput(t, tt.input)
		for _, want := range tt.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

func TestCheckReleasedBackups(t *testing.T) {
	for format := 1; format <= 10; format++ {
		backup, err := os.ReadFile(fmt.Sprintf("../../tests/testdata/formats/%d/backup", format))
		if err != nil {
			t.Fatal(err)
		}

		// From format 8 on, a route has "by: ip", which can no longer be stored.
		wantErrors := 0
		if format >= 8 {
			wantErrors = 1
		}
		got := checkInput(t, backup)
		if strings.Count(got, "error: ") != wantErrors || strings.Count(got, "by is a constant") != wantErrors {
			t.Errorf("format %d: got %q, want %d errors, about the key of a limit", format, got, wantErrors)
		}
	}
}

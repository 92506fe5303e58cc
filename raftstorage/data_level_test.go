package raftstorage

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

func TestDirectoryOfNewerVersionIsRefused(t *testing.T) {
	cfg := Config{Dir: t.TempDir()}
	pledge, err := form.Open(cfg.path(form.File))
	if err != nil {
		t.Fatal(err)
	}
	if err := pledge.RequireLevel(state.FeatureLevel + 1); err != nil {
		t.Fatal(err)
	}
	if err := pledge.PromiseToJoin("other"); err != nil { // this rewrites the file
		t.Fatal(err)
	}

	node := New(withoutLogs(cfg))
	err = node.Open(t.Context())
	if err == nil {
		stop(t, node)
	}
	if want := "written by a newer version"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Open = %v, want an error with %q", err, want)
	}
}

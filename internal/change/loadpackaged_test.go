package change_test

import (
	"os"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func TestPackagedDefaultsAreOnlyForNewGateways(t *testing.T) {
	for _, isNew := range []bool{true, false} {
		read, err := manifest.Reader{LookupEnv: os.LookupEnv}.Read([]string{"../../packaging/resources.d/project.yaml"})
		if err != nil {
			t.Fatal(err)
		}

		f, listed := newFleet(t), read.Resources[0].Object
		if !isNew {
			f.command("s=1", "r=1")
		}
		files := change.Files{Projects: []string{read.Project}, Listed: []change.Listed{{Object: listed}}}

		for _, mode := range []change.LoadMode{change.LoadEdits, change.LoadAndRestore} {
			loaded, err := f.LoadFiles(t.Context(), "node", files, mode)
			if err != nil {
				t.Fatal(err)
			}

			stored, _, err := state.Load[*resource.Namespace](f.store.DB(), listed.Key())
			if err != nil {
				t.Errorf("new gateway %t, mode %v: reading the namespace: %v", isNew, mode, err)
				continue
			}
			if stored.DenyByDefault != isNew {
				t.Errorf("new gateway %t, mode %v: stored %+v, want denyByDefault %t", isNew, mode, stored, isNew)
			}
			if (len(loaded.Warnings) == 0) != isNew {
				t.Errorf(
					"new gateway %t, mode %v: warnings = %v, want none for a new gateway and some for an old one",
					isNew, mode, loaded.Warnings,
				)
			}
		}
	}
}

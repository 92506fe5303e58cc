package change

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// packagedProject is declared by the resource file that a new installation of the Linux packages gets.
const packagedProject = "dgate-package"

// misplacedDefaults reports whether the files are still as the package has installed them, but the gateway was set up
// without them. That happens when a new node joins an older cluster, whose routes the safe defaults would close.
func misplacedDefaults(db *state.DB, files Files) (misplaced bool, err error) {
	if files.Project != packagedProject || len(files.Listed) != 1 {
		return false, nil
	}
	if !resource.IsAsInstalled(files.Listed[0].Object) {
		return false, nil
	}
	err = db.View(func(r *state.Reader) error {
		stored, _, err := r.Get(defaultNamespace)
		inUse := r.Count("route", resource.DefaultNamespace, "") > 0 || stored.UpdatedAt.After(stored.CreatedAt)
		misplaced = inUse && resource.ProjectOf(stored.Data) != packagedProject
		return err
	})
	return misplaced, err
}

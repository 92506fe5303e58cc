package change

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// withoutMisplacedDefaults returns files without the project of safe defaults that DGate's installation package ships,
// if that project is unedited and the gateway was set up without it. That happens when a new node joins an older
// cluster, whose routes would reject their clients under the safe defaults. It also returns a warning in that case.
func withoutMisplacedDefaults(db *state.DB, node string, files Files) (Files, lint.Findings, error) {
	isPackaged := func(listed Listed) bool { return listed.project() == resource.PackagedProject }
	packagedIndex := slices.IndexFunc(files.Listed, isPackaged)
	if packagedIndex < 0 {
		return files, nil, nil
	}
	// As installed, the project has exactly one resource.
	packaged := files.Listed[packagedIndex]
	hasMore := slices.ContainsFunc(files.Listed[packagedIndex+1:], isPackaged)
	if hasMore || !resource.IsAsInstalled(packaged.Object) {
		return files, nil, nil
	}
	if misplaced, err := wasSetUpWithoutDefaults(db, node); err != nil || !misplaced {
		return files, nil, err
	}

	skipped := lint.FileEditSkipped.New(
		"skipping the package's defaults, because this gateway was set up without them: delete %s",
		packaged.File,
	)
	files.Listed = slices.DeleteFunc(slices.Clone(files.Listed), isPackaged)
	files.Projects = slices.DeleteFunc(slices.Clone(files.Projects), func(project string) bool {
		return project == resource.PackagedProject
	})
	return files, lint.Findings{skipped}, nil
}

// wasSetUpWithoutDefaults reports whether the default namespace is already in use, and the package's project had no
// part in setting it up.
func wasSetUpWithoutDefaults(db *state.DB, node string) (isWithoutDefaults bool, err error) {
	var serials map[string]uint64 // has an entry for each project and resource that the node has loaded
	if _, err := readJSON(db, nodeRecordKey(node), &serials); err != nil {
		return false, err
	}
	nodeHasLoaded := func(project string) bool {
		_, ok := serials[projectListingKey(project).Name]
		return ok
	}

	err = db.View(func(r *state.Reader) error {
		stored, _, err := r.Get(defaultNamespace)
		owner := resource.ProjectOf(stored.Data)
		// The namespace is in use if it has routes, or was edited.
		inUse := r.Count("route", resource.DefaultNamespace, "") > 0 || stored.UpdatedAt.After(stored.CreatedAt)
		// The package's project has also had a part if this node has loaded it together with the project that owns the
		// namespace.
		loadedTogether := nodeHasLoaded(owner) && nodeHasLoaded(resource.PackagedProject)
		isWithoutDefaults = inUse && owner != resource.PackagedProject && !loadedTogether
		return err
	})
	return isWithoutDefaults, err
}

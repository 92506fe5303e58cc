package change

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// withStoredEdition returns obj, or a copy with the edition of the stored module. It is the copy if obj is a module
// that omits its edition, or that names the same API in another way, as 2026 for none, which is no change.
func withStoredEdition(db *state.DB, obj resource.Object, omitsEdition bool) (resource.Object, error) {
	module, ok := obj.(*resource.Module)
	if !ok || resource.CheckEdition(module.Edition) != nil || (module.StandardObjects() && !omitsEdition) {
		return obj, nil
	}

	rec, found, err := db.Get(module.Key())
	if err != nil || !found {
		return obj, err
	}

	kept := *module
	kept.Edition = int(gjson.GetBytes(rec.Data, "edition").Int())
	isIntendedChange := kept.StandardObjects() != module.StandardObjects() && !omitsEdition
	if kept.Edition == module.Edition || isIntendedChange {
		return obj, nil
	}
	return &kept, nil
}

// keepEditions applies [withStoredEdition] to a.changes.
func (a *attempt) keepEditions() error {
	isModule := func(c Change) bool { return c.TargetKey().Kind == "module" }
	if !slices.ContainsFunc(a.changes, isModule) {
		return nil
	}

	a.changes = slices.Clone(a.changes) // a retry must start from the caller's changes
	for i, c := range a.changes {
		kept, err := withStoredEdition(a.db, c.Object, c.OmitsEdition)
		if err != nil {
			return err
		}
		a.changes[i].Object = kept
	}
	return nil
}

// withStoredEditions applies [withStoredEdition] to the files of a node, which cannot ask their author, and must start.
// It warns about each module whose API the files would have changed.
func withStoredEditions(db *state.DB, files Files) (_ Files, warnings lint.Findings, _ error) {
	files.Listed = slices.Clone(files.Listed)
	for i, listed := range files.Listed {
		kept, err := withStoredEdition(db, listed.Object, listed.OmitsEdition)
		if err != nil {
			return files, nil, err
		}

		files.Listed[i].Object = kept
		if listed.OmitsEdition && kept != listed.Object {
			warnings = append(warnings, lint.FileEditSkipped.At(
				kept.Key(), "edition", "%s keeps edition %d, although its file means %d: write the one that you want",
				kept.Key(), resource.Edition2026, resource.DefaultEdition,
			))
		}
	}
	return files, warnings.LimitPerRule(), nil
}

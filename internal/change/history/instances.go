package history

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// instanceWarnings warns about the lists of instances (the addresses of a service) that a restore would change. backup
// maps the key of each list in the backup to its data. With keepInstances, the restore leaves the stored lists as they
// are.
func instanceWarnings(
	db *state.DB,
	backup map[resource.Key][]byte,
	keepInstances bool,
) (warnings lint.Findings, err error) {
	replaced, refilled, err := diffInstances(db, backup)
	if replaced != nil && !keepInstances {
		warnings.Add(lint.RestoredInstances, "",
			"without --keep-instances, the restore resets these lists of instances to their old addresses: %s",
			joinFirstNames(replaced))
	}
	if refilled != nil {
		warnings.Add(lint.RestoredInstances, "",
			"the restore fills these empty lists of instances with old addresses, which may have new owners: %s",
			joinFirstNames(refilled))
	}
	return warnings, err
}

// diffInstances returns the names of the stored lists of instances that differ from those in backup, and of the lists
// that only backup has.
func diffInstances(db *state.DB, backup map[resource.Key][]byte) (differing, onlyInBackup []string, err error) {
	stored := map[resource.Key]bool{}
	err = db.View(func(r *state.Reader) error {
		for current, err := range r.List(state.Instances, "") {
			if err != nil {
				return err
			}
			stored[current.Key] = true
			if !bytes.Equal(current.Data, backup[current.Key]) {
				differing = append(differing, current.Key.Namespace+"/"+current.Key.Name)
			}
		}
		return nil
	})

	for key := range backup {
		if !stored[key] {
			onlyInBackup = append(onlyInBackup, key.Namespace+"/"+key.Name)
		}
	}
	slices.Sort(onlyInBackup)
	return differing, onlyInBackup, err
}

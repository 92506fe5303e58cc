package history

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// instanceWarnings warns about the lists of instances (the addresses of a service) that a restore would change. backup
// maps the key of each list in the backup to its data; the function deletes the entries of lists that are stored now.
// With keepInstances, the restore leaves the stored lists as they are.
func instanceWarnings(
	db *state.DB,
	backup map[resource.Key][]byte,
	keepInstances bool,
) (warnings lint.Findings, err error) {
	var replaced, refilled []string
	err = db.View(func(r *state.Reader) error {
		for current, err := range r.List(state.Instances, "") {
			if err != nil {
				return err
			}
			if !keepInstances && !bytes.Equal(current.Data, backup[current.Key]) {
				replaced = append(replaced, current.Key.Namespace+"/"+current.Key.Name)
			}
			delete(backup, current.Key)
		}
		return nil
	})

	// The lists that remain in backup are not stored now, so the restore brings them back.
	for key := range backup {
		refilled = append(refilled, key.Namespace+"/"+key.Name)
	}

	if replaced != nil {
		warnings.Add(lint.RestoredInstances, "",
			"without --keep-instances, the restore resets these lists of instances to their old addresses: %s",
			joinFirstNames(replaced))
	}
	slices.Sort(refilled)
	if refilled != nil {
		warnings.Add(lint.RestoredInstances, "",
			"the restore fills these empty lists of instances with old addresses, which may have new owners: %s",
			joinFirstNames(refilled))
	}
	return warnings, err
}

package history

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// instanceRemovals returns the operations that remove lists of instances (the addresses of a service) from a backup.
//
// A restore keeps the stored lists, but an empty list has no record. So the cluster's own backup would refill it with
// addresses that were removed. A cluster that replaces another one knows nothing better than the backup's lists.
func instanceRemovals(lists []resource.Key, isOwnBackup bool) (ops []state.Op) {
	if !isOwnBackup {
		return nil
	}
	for _, key := range lists {
		ops = append(ops, state.Delete(key, state.Condition{}))
	}
	return ops
}

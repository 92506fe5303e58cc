package node

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// DroppedByUndo describes the values of dgate/storage that an undo of the given resources would drop.
func (n *Node) DroppedByUndo(changed map[resource.Key]bool) (lines []string) {
	if !slices.ContainsFunc(slices.Collect(maps.Keys(changed)), storage.CanAffectValues) {
		return nil
	}

	counts := n.Gateway.Cache.PlanUndo(changed)
	for _, module := range slices.Sorted(maps.Keys(counts)) {
		lines = append(lines, fmt.Sprintf("the values of module %s (%d on this node)", module, counts[module]))
	}
	if len(n.Store.Others()) > 0 {
		lines = append(lines, "on other nodes, any values of modules that change, or whose imports or secrets do")
	}
	return lines
}

package check

import (
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// checkTies refuses a domain that begins to share hosts with another namespace at equal priority, whichever would win.
// A tie that is stored already keeps its winner, and its domains can still be edited.
func (c *checker) checkTies() {
	if !c.changesDomains() {
		return
	}

	isConfined := c.isConfined()
	isRejected := map[resource.Key]bool{} // one error for each domain is enough
	for tie := range router.NewTies(c.table.Domains, c.domainsAfter()) {
		key := tie.New.Domain.Key()
		if isRejected[key] {
			continue
		}

		field := fmt.Sprintf("patterns[%d]", tie.New.Index)
		defect := lint.Defect.At(key, field, "%s %s", field, describeTie(tie, isConfined))
		if tie.Rival.IsNew {
			// Both come with this change. They may be from files that have always had the tie, and still have to load.
			c.warn(defect)
			continue
		}

		// The rival has the hosts now. So this is an error even where defects pass: for a promotion, and for the files
		// of a new node.
		c.reject(key, defect.AsError())
		isRejected[key] = true
	}
}

// describeTie continues a sentence that begins with the field of the new pattern. A confined caller is limited to some
// namespaces, and must not learn the names or patterns of others.
func describeTie(tie router.Tie, isConfined bool) string {
	if isConfined {
		return fmt.Sprintf("claims %s, but another namespace has such a host: use another host", tie.New.Pattern())
	}
	return fmt.Sprintf(
		"claims %s, but %s has %s with the same priority: use another host, or set priority to %d to take the "+
			"requests, or to %d to leave them",
		tie.New.Pattern(), tie.Rival.Domain.Key(), tie.Rival.Pattern(),
		tie.New.Domain.Priority+1, tie.New.Domain.Priority-1,
	)
}

package check

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// instanceWarnings reports services that had addresses and are left without any. A new service gets no warning, because
// it may be created before its instances.
func (c *checker) instanceWarnings() {
	for _, ch := range c.changes {
		s, ok := ch.Object.(*resource.Service)
		if !ok || c.hasAddresses(s) {
			continue
		}
		if before, err := c.table.Service(s.Namespace, s.Name); err == nil && c.hasAddresses(before.Resource) {
			var f lint.Findings
			f.Add(lint.NoInstances, "instances",
				"the list of instances %s is empty, so requests get 503; fill it first, or correct its name",
				s.Instances)
			c.warn(f.AttributedTo(s.Key())...)
		}
	}
}

// hasAddresses reports whether a service has its own addresses, or names a list of instances that is not empty.
func (c *checker) hasAddresses(s *resource.Service) bool {
	if s.Instances == "" {
		return true
	}

	_, found, err := c.db.Get(resource.Key{Kind: state.Instances, Namespace: s.Namespace, Name: s.Instances})
	c.reject(s.Key(), err)
	return found // an empty list is not stored
}

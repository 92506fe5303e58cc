package gateway

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// entryServices returns the services, other than the route's own, that the steps of users name in an entry of the
// option models, as llm does.
func (objs *namespaceObjects) entryServices(
	route *resource.Route, users []resource.PolicyHolder,
) (all []*resource.Service) {
	for _, user := range users {
		for _, ref := range resource.ServiceUses(user) {
			s := objs.services[ref.Target.Name]
			otherService := s != nil && s.Name != route.Service
			if otherService && ref.IsModelEntry() && !slices.Contains(all, s) {
				all = append(all, s)
			}
		}
	}
	return all
}

// entriesChanged reports whether the steps of one of the chain's [namespaceObjects.entryServices] have changed. c may
// be nil.
func (c *Chain) entriesChanged(objs *namespaceObjects) bool {
	return c != nil && slices.ContainsFunc(c.entries, func(before *resource.Service) bool {
		now := objs.services[before.Name]
		return now == nil || !bytes.Equal(now.Use, before.Use)
	})
}

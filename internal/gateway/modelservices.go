package gateway

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// modelServices returns the services, other than the route's own, that the steps of holders name in their "models"
// option, as the llm policy does.
func (objs *namespaceObjects) modelServices(
	route *resource.Route, holders []resource.PolicyHolder,
) (all []*resource.Service) {
	for _, holder := range holders {
		for _, ref := range resource.ServiceReferences(holder) {
			s := objs.services[ref.Target.Name]
			otherService := s != nil && s.Name != route.Service
			if otherService && ref.IsLLMModelEntry() && !slices.Contains(all, s) {
				all = append(all, s)
			}
		}
	}
	return all
}

// modelServicesChanged reports whether one of the chain's [namespaceObjects.modelServices] is gone from objs, or has
// other steps there. c may be nil.
func (c *Chain) modelServicesChanged(objs *namespaceObjects) bool {
	return c != nil && slices.ContainsFunc(c.modelServices, func(before *resource.Service) bool {
		now := objs.services[before.Name]
		return now == nil || !bytes.Equal(now.Use, before.Use)
	})
}

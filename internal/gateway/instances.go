package gateway

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// readInstances passes a changed list of instances to the pools. The table does not contain the lists.
func (b *builder) readInstances(r *state.Reader, key resource.Key) error {
	rec, _, readErr := r.Get(key)
	addresses, err := rec.Addresses()
	if err = cmp.Or(readErr, err); err != nil {
		return err
	}
	const replaceAll = false // the other lists stay
	b.gateway.pools.StageInstances(upstream.InstanceLists{{key.Namespace, key.Name}: addresses}, replaceAll)
	return nil
}

// readAllInstances passes all lists of instances to the pools, in place of the previous ones.
func (b *builder) readAllInstances(r *state.Reader) error {
	lists := upstream.InstanceLists{}
	for rec, readErr := range r.List(state.Instances, "") {
		addresses, err := rec.Addresses()
		if err = cmp.Or(readErr, err); err != nil {
			return err
		}
		lists[[2]string{rec.Key.Namespace, rec.Key.Name}] = addresses
	}
	const replaceAll = true
	b.gateway.pools.StageInstances(lists, replaceAll)
	return nil
}

package moduledata

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// useID returns the ID under which the use of a secret or a collection is recorded. The statistics record it as they do
// the use of an API key.
func useID(key resource.Key) uint64 { return traffic.KeyID(key.Namespace, key.Kind+"/"+key.Name) }

func (d *Data) recordLastUse(key resource.Key) {
	d.Traffic.RecordKeyUse(useID(key), clock.Now().Unix())
}

// InUse returns a function that reports whether this node has used a secret, collection, API key or consumer of a
// namespace, or of any namespace if that is empty. A document counts with its collection. Unlike statistics, a use does
// not expire, because a module may keep what it has read. d.Traffic must be set.
func (d *Data) InUse(ctx context.Context, namespace string) (func(resource.Key) bool, error) {
	used := map[resource.Key]bool{}
	err := d.readState(ctx, func(r reader) error { return d.addUsedKeys(r.stored, namespace, used) })
	return func(key resource.Key) bool {
		if key.Kind == "document" {
			key = collectionKey(key.Namespace, key.Fields()["collection"])
		}
		return used[key] || d.Traffic.WasUsed(useID(key))
	}, err
}

// addUsedKeys adds the API keys that this node has accepted, and their consumers.
func (d *Data) addUsedKeys(r *state.Reader, namespace string, used map[resource.Key]bool) error {
	for rec, err := range r.List("key", namespace) {
		if err != nil {
			return err
		}
		key, err := decode[*resource.APIKey](rec)
		if err != nil {
			return err
		}
		if d.Traffic.WasUsed(traffic.KeyID(key.Namespace, key.Hash)) {
			used[rec.Key] = true
			used[resource.Key{Kind: "consumer", Namespace: key.Namespace, Name: key.Consumer}] = true
		}
	}
	return nil
}

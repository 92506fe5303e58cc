package moduledata

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// readAllowedCollection returns the record of a collection. caller is the namespace of the calling module, and a
// private collection of another namespace is an error. The record is decoded only if that check is needed, because
// schemas can be large.
func (d *Data) readAllowedCollection(r reader, caller string, key resource.Key) (state.Record, error) {
	rec, ok, err := r.get(key)
	if ok {
		d.recordLastUse(key)
	}

	switch {
	case err != nil:
		return rec, err
	case !ok:
		return rec, resource.Errorf(resource.NotFound, "collection not found: %s", key.Name)
	case key.Namespace == caller:
		return rec, nil
	}

	c, err := decode[*resource.Collection](rec)
	if err == nil && c.Visibility != resource.Public {
		err = resource.Errorf(
			resource.Unauthorized, "collection %s of namespace %s is private", key.Name, key.Namespace,
		)
	}
	return rec, err
}

func collectionKey(namespace, name string) resource.Key {
	return resource.MustKind("collection").KeyOf(namespace, name)
}

// Collection implements the host module's store.
func (d *Data) Collection(ctx context.Context, caller, namespace, name string) (*resource.Collection, error) {
	var rec state.Record
	err := d.readState(ctx, func(r reader) (err error) {
		rec, err = d.readAllowedCollection(r, caller, collectionKey(namespace, name))
		return err
	})
	if err != nil {
		return nil, err
	}
	return decode[*resource.Collection](rec)
}

// PutCollection implements the host module's store.
func (d *Data) PutCollection(ctx context.Context, c *resource.Collection) (*resource.Collection, error) {
	if err := rejectInReplay(ctx, c.Key()); err != nil {
		return nil, err
	}

	w, err := d.writer(ctx)
	if err != nil {
		return nil, err
	}

	result, err := w.Put(ctx, c, state.Condition{})
	if err != nil {
		return nil, err
	}
	return result.Object.(*resource.Collection), nil
}

// DeleteCollection implements the host module's store.
func (d *Data) DeleteCollection(ctx context.Context, namespace, name string) error {
	if err := rejectInReplay(ctx, collectionKey(namespace, name)); err != nil {
		return err
	}
	return d.remove(ctx, collectionKey(namespace, name), state.Condition{})
}

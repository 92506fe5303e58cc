package plan

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// scopes is a set of namespaces, each with a set of its collections.
type scopes map[string]map[string]bool

func (sc scopes) add(namespace, collection string) {
	if namespace == "" {
		return
	}
	if sc[namespace] == nil {
		sc[namespace] = map[string]bool{}
	}
	if collection != "" {
		sc[namespace][collection] = true
	}
}

// listUnowned lists the resources of a kind in these scopes that belong to no project. It returns none for a global
// kind. It is not for documents. A namespace that does not exist is no error: the files may be about to create it.
func (sc scopes) listUnowned(
	ctx context.Context, client *adminclient.Client, kind *resource.Kind,
) ([]resource.Key, error) {
	if kind.Scope == resource.Global {
		return nil, nil
	}

	var keys []resource.Key
	collect := func(object json.RawMessage) error {
		if ProjectOf(object) != "" {
			return nil
		}
		key, err := KeyOf(kind, object)
		keys = append(keys, key)
		return err
	}

	for _, namespace := range slices.Sorted(maps.Keys(sc)) {
		err := EachResource(ctx, client, kind, namespace, collect)
		if err != nil && resource.CodeOf(err) != resource.NotFound {
			return nil, err
		}
	}
	return keys, nil
}

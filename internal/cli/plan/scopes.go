package plan

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidwall/gjson"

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

// listUnowned returns the creation times of the resources in these scopes that belong to no project, and are of the
// given kinds. It leaves out documents and global kinds. A namespace that does not exist is no error: the files may be
// about to create it.
func (sc scopes) listUnowned(
	ctx context.Context, client *adminclient.Client, kinds map[string]bool,
) (map[resource.Key]time.Time, error) {
	createdAt := map[resource.Key]time.Time{}
	for _, kind := range resource.AllKinds {
		if !kinds[kind.Name] || kind.Scope == resource.Global || kind.Scope == resource.InCollection {
			continue
		}

		collect := func(object json.RawMessage) error {
			if ProjectOf(object) != "" {
				return nil
			}
			key, err := KeyOf(kind, object)
			createdAt[key] = gjson.GetBytes(object, "createdAt").Time()
			return err
		}
		for namespace := range sc {
			err := EachResource(ctx, client, kind, namespace, collect)
			if err != nil && resource.CodeOf(err) != resource.NotFound {
				return nil, err
			}
		}
	}
	return createdAt, nil
}

package importexport

import (
	"context"
	"encoding/json"
	"path/filepath"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/importer/reimport"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// importTarget is the namespace that files are imported into.
type importTarget struct {
	*reimport.Import
	client    *adminclient.Client
	namespace *resource.Namespace
	exists    bool // whether the namespace exists on the server
	stored    []resource.Object
}

// newNamespace returns the namespace that an import creates.
func newNamespace(name string) *resource.Namespace {
	return &resource.Namespace{Name: name, Errors: resource.ErrorsJSON}
}

// readTargetNamespace reads the named namespace from the server, together with its resources of the given kinds. If the
// namespace does not exist, the result has a new one, and its field exists is false.
func readTargetNamespace(
	ctx context.Context,
	client *adminclient.Client,
	name string,
	kinds ...string,
) (*importTarget, error) {
	target := &importTarget{client: client, namespace: newNamespace(name)}
	data, err := client.Get(ctx, target.namespace.Key())
	if resource.CodeOf(err) == resource.NotFound {
		return target, nil
	}
	if err != nil {
		return nil, err
	}

	target.namespace = new(resource.Namespace)
	target.exists = true
	if err := json.Unmarshal(data, target.namespace); err != nil {
		return nil, err
	}

	for _, kind := range kinds {
		if err := target.readStored(ctx, resource.MustKind(kind), name); err != nil {
			return nil, err
		}
	}
	return target, nil
}

// readStored appends the server's resources of one kind in a namespace to t.stored.
func (t *importTarget) readStored(ctx context.Context, kind *resource.Kind, namespace string) error {
	return plan.EachResource(ctx, t.client, kind, namespace, func(data json.RawMessage) error {
		obj, err := decodeValid(kind, data)
		if err != nil {
			return err
		}
		t.stored = append(t.stored, obj)
		// The metadata, such as the project that owns the resource, is decoded separately.
		return json.Unmarshal(data, obj.Metadata())
	})
}

// identifyEarlierImport works out which stored resources come from earlier imports of the same source. file is the
// command's first argument.
func (t *importTarget) identifyEarlierImport(format, file string, imported []resource.Object) error {
	path, err := filepath.Abs(file)
	if err != nil {
		return err
	}

	// A pipe, such as /dev/fd/63, has no stable name.
	if file == "-" || path == "/dev/stdin" || filepath.Base(filepath.Dir(path)) == "fd" {
		path = "stdin"
	}
	t.Import = reimport.New(format, path, t.stored, imported)
	return nil
}

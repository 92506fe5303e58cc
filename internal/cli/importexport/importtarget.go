package importexport

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/importer/reimport"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// importTarget is the namespace that files are imported into.
type importTarget struct {
	*reimport.Import
	client        *adminclient.Client
	namespace     *resource.Namespace
	exists        bool // whether the namespace exists on the server
	stored        []resource.Object
	kongUsernames map[string]string // the usernames of Kong's consumers, by their names in DGate
}

func newNamespace(name string) *resource.Namespace {
	return &resource.Namespace{Name: name, StrictPaths: true, Errors: resource.ErrorsJSON}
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

// changedSecrets asks the server which stored secrets the import would give another value. The values cannot be read,
// so it plans to store the secrets, and looks at the effects.
func (t *importTarget) changedSecrets(ctx context.Context, imported []resource.Object) (map[resource.Key]bool, error) {
	dryRun := new(plan.Plan)
	changed := map[resource.Key]bool{}
	for _, secret := range reimport.OfType[*resource.Secret](imported) {
		if old, ok := t.StoredResource(secret.Key()).(*resource.Secret); ok {
			probe := *secret
			// With the stored tags, only the value can differ.
			probe.Tags = old.Tags
			dryRun.Ops = append(dryRun.Ops, adminclient.Operation{Put: &probe})
		}
	}
	if dryRun.Ops == nil {
		return changed, nil
	}

	if err := dryRun.FetchEffects(ctx, t.client); err != nil {
		return nil, err
	}
	for i, op := range dryRun.Ops {
		changed[op.Put.Key()] = dryRun.Effects.PerOperation[i].Action != adminapi.Unchanged
	}
	return changed, nil
}

// reconcile compares the imported resources with those of earlier imports, and returns the plan of everything to store
// and to delete. It warns about the resources of earlier imports that stay in effect.
func (im *importer) reconcile(
	ctx context.Context, t *importTarget, imported []resource.Object,
) (*reimport.Plan, error) {
	changed, err := t.changedSecrets(ctx, imported)
	if err != nil {
		return nil, err
	}

	importPlan, err := t.Plan(imported, reimport.Options{
		Namespace: t.namespace, Prune: im.prune, ChangedSecrets: changed, Usernames: t.kongUsernames,
	})
	if err != nil {
		return nil, err
	}

	if !t.exists {
		importPlan.Put = slices.Insert(importPlan.Put, 0, resource.Object(t.namespace))
	}

	im.session.Warn(importPlan.Warnings...)
	if importPlan.OfUncertainOrigin != nil {
		im.session.Warn(lint.ImportUnknownOrigin.New(
			"these stay in effect, because their origin is uncertain: %s; "+
				"delete those that are from an earlier version of these files", strings.Join(importPlan.OfUncertainOrigin, ", "),
		))
	}
	if otherImports := t.Others(); im.prune && otherImports != nil {
		fmt.Fprintf(
			im.session.Stderr,
			"note: --prune leaves the resources of other imports: %s\n",
			display.JoinFirstFew(otherImports),
		)
	}
	return importPlan, nil
}

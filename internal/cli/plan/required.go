package plan

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// requiredNamespace is a namespace that files use without listing it, and that must have the safe defaults, together
// with its state on the server.
type requiredNamespace struct {
	required.Namespace
	stored *resource.Namespace // nil if there is none
}

// readRequiredNamespaces fetches the stored state of each namespace that the files require.
func readRequiredNamespaces(
	ctx context.Context,
	client *adminclient.Client,
	files manifest.Files,
) ([]requiredNamespace, error) {
	var requirements []requiredNamespace
	for _, n := range files.Resources.RequiredNamespaces() {
		stored, err := fetchStoredNamespace(ctx, client, n.Key())
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", n.Key(), err)
		}
		requirements = append(requirements, requiredNamespace{Namespace: n, stored: stored})
	}
	return requirements, nil
}

// fetchStoredNamespace returns a namespace with its project and version, or nil if the server does not have it.
func fetchStoredNamespace(
	ctx context.Context, client *adminclient.Client, key resource.Key,
) (*resource.Namespace, error) {
	data, err := client.Get(ctx, key)
	if err != nil {
		if resource.CodeOf(err) == resource.NotFound {
			return nil, nil
		}
		return nil, err
	}

	stored := new(resource.Namespace)
	if err := json.Unmarshal(data, stored); err != nil {
		return nil, err
	}
	stored.Project = ProjectOf(data)
	stored.Version = gjson.GetBytes(data, "version").Uint()
	return stored, nil
}

// planRequiredNamespaces returns the operations that give the required namespaces the safe defaults. removals are the
// plan's deletions: the routes that they remove cannot be affected.
func planRequiredNamespaces(
	ctx context.Context,
	s *session.Session,
	client *adminclient.Client,
	requirements []requiredNamespace,
	removals []adminclient.Operation,
) (ops []adminclient.Operation, _ error) {
	for _, r := range requirements {
		// updated is nil if the stored namespace already has the required settings. It is an error if setting them
		// would affect the routes of another project.
		updated, err := r.UpdateToMeet(r.stored, func() (map[string]string, error) {
			return routeOwners(ctx, client, r.Name, removals)
		})
		if err != nil {
			return nil, err
		}

		if updated != nil {
			// Adopt stores the namespace with exactly the project that updated has.
			ops = append(ops, adminclient.Operation{Put: updated, Adopt: true, Version: &updated.Version})
		}
		s.Warn(r.Warnings(r.stored)...)
	}
	return ops, nil
}

// printEditionWarnings warns about the listed namespaces whose edition affects the routes of others. The server cannot,
// because it does not know which settings the user has written.
func printEditionWarnings(
	ctx context.Context,
	s *session.Session,
	client *adminclient.Client,
	files manifest.Files,
	removals []adminclient.Operation,
) error {
	addPlaceInFile := files.Resources.Places().WithPlace
	for _, listed := range files.Resources.NamespacesWithEdition() {
		key := listed.Namespace.Key()
		stored, err := fetchStoredNamespace(ctx, client, key)
		if err != nil {
			return fmt.Errorf("read %s: %w", key, err)
		}

		owners := func() (map[string]string, error) { return routeOwners(ctx, client, key.Name, removals) }
		found, err := listed.Warnings(stored, owners)
		if err != nil {
			return err
		}
		s.WarnAt(found, addPlaceInFile)
	}
	return nil
}

// routeOwners implements [required.RouteOwnersFunc]: it returns the project of each route in a namespace, except for
// the routes that are being removed.
func routeOwners(
	ctx context.Context, client *adminclient.Client, namespace string, removals []adminclient.Operation,
) (map[string]string, error) {
	owners := map[string]string{}
	err := EachResource(ctx, client, resource.MustKind("route"), namespace, func(route json.RawMessage) error {
		owners[gjson.GetBytes(route, "name").Str] = ProjectOf(route)
		return nil
	})

	for _, op := range removals {
		if op.Delete.Kind == "route" && op.Delete.Namespace == namespace {
			delete(owners, op.Delete.Name)
		}
	}
	return owners, err
}

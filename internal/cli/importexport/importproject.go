package importexport

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/importer/openapi"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// planProject returns the plan that "apply --prune" would make for project files that list objs. Unlike an import
// without a project, it does not skip a resource that the server rejects, because pruning would then delete the
// resource's previous version.
func (im *importer) planProject(
	ctx context.Context, client *adminclient.Client, objs []resource.Object,
) (*plan.Plan, error) {
	files := manifest.Files{Project: im.projectID}
	for _, obj := range inDependencyOrder(objs) {
		place := cmp.Or(im.source, "--from")
		if position, ok := im.positions[obj]; ok {
			place = fmt.Sprintf("%s:%d", position.File, position.Line)
		}

		// An import from a file only creates its namespace and does not describe it, so the namespace stays outside the
		// project. One from a server (--from) does describe it.
		if im.fromAddress != "" || obj.Key().Kind != "namespace" {
			obj = resource.InProject(obj, im.projectID)
		}
		files.Resources = append(files.Resources, manifest.Resource{Object: obj, Place: place})
	}

	input := plan.Input{Prune: true, Adopt: im.adopt, AlsoDelete: im.removals}
	return input.Plan(ctx, im.session.Session, client, files)
}

// storeProject stores the imported resources objs as the members of the project. It also creates their namespace if
// that does not exist.
func (im *importer) storeProject(cmd *cobra.Command, target *importTarget, objs []resource.Object) error {
	// Warn about resources of an earlier import that the project neither lists nor deletes now.
	im.session.Warn(target.UnadoptedWarnings(objs, im.prune)...)
	im.removals = target.Removals(objs, im.prune)
	if !target.exists {
		objs = append(objs, target.namespace)
	}
	return im.planAndStore(cmd, objs)
}

// storeOpenAPIProject makes the services and routes of an OpenAPI description the members of the project.
func (im *importer) storeOpenAPIProject(cmd *cobra.Command, target *importTarget, described *openapi.Result) error {
	services, err := im.describedServices(described)
	if err != nil {
		return err
	}
	if len(described.Routes) == 0 && !im.prune {
		return fmt.Errorf("%s has no operations; to delete the routes of the project, add --prune", im.source)
	}

	names := projectNames{target: target, project: im.projectID, adopt: im.adopt}
	names.renameClashing(services, described.Routes)
	if err := im.completeRoutes(target, described, services); err != nil {
		return err
	}
	return im.storeProject(cmd, target, servicesAndRoutes(services, described))
}

// skipInvalid leaves out the resources of an original DGate that no server would store.
func (im *importer) skipInvalid(objs []resource.Object) []resource.Object {
	return slices.DeleteFunc(objs, func(obj resource.Object) bool {
		err := obj.Validate()
		if err != nil {
			im.recordSkipped(obj.Key(), err.Error())
		}
		return err != nil
	})
}

// fileWriter returns the writer for --dir. The files of a project leave their namespace to apply -n, unless they are
// bound to one, as a Kong workspace is. Other files name their namespace, because they may be applied without -n.
func (im *importer) fileWriter(boundToNamespace bool) manifest.Writer {
	if im.project == "" || boundToNamespace {
		return manifest.Writer{Project: im.projectID, Namespace: resource.DefaultNamespace}
	}
	return manifest.Writer{
		Project:   im.project,
		Namespace: cmp.Or(im.session.Flags.Namespace, resource.DefaultNamespace),
	}
}

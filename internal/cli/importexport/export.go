package importexport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// exporter holds the options of the export command.
type exporter struct {
	namespace          string // may be session.AllNamespaces
	dir, project       string
	documents, secrets bool // whether to export these kinds; secrets are exported without their values
	portable           bool // name no namespace in the files
}

// exportCommand returns the command that writes the server's resources as a resource file.
func (s *commands) exportCommand() *cobra.Command {
	var e exporter
	cmd := &cobra.Command{
		Use:     "export",
		Short:   "Export resources as resource files",
		GroupID: session.GroupFiles,
		Long: `Export resources as a resource file, to standard output or, with --dir, to
<dir>/resources.yaml with module source code in separate files.

Exports all namespaces unless -n is given. Secret values and private keys cannot
be exported: they are written as ` + resource.Redacted + `, which keeps the stored value when
applied to the same server. For another server, fill in the values, or omit
secrets with --secrets=false.

The output is collected in a temporary file, so a failed export writes nothing.`,
		Example: "  " + s.ProgramName + " export --project shop > gateway.yaml\n  " + s.ProgramName +
			" export -n prod --dir ./dgate --documents",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, _ []string) error { return e.run(s, cmd) },
	}

	cmd.Flags().StringVar(&e.dir, "dir", "", "output `directory`; created if needed")
	cmd.Flags().StringVar(&e.project, "project", "", "declare the project with this `name`, and omit other projects")
	cmd.Flags().BoolVar(&e.portable, "portable", false, "name no namespace, so that the files can be applied to any")
	cmd.Flags().BoolVar(&e.documents, "documents", false, "export documents too")
	cmd.Flags().BoolVar(&e.secrets, "secrets", true, "export secrets, without their values")
	return session.Confined(cmd)
}

// run checks the flags, completes the options in e, and exports the resources.
func (e *exporter) run(s *commands, cmd *cobra.Command) error {
	asJSON := false
	if cmd.Flags().Changed("output") {
		if s.Flags.Output != session.FormatJSON && s.Flags.Output != session.FormatYAML {
			return errors.New("output of export must be one of json, yaml")
		}
		asJSON = s.Flags.Output == session.FormatJSON
	}

	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()

	e.namespace = cmp.Or(s.Flags.Namespace, session.AllNamespaces)
	if e.portable && e.namespace == session.AllNamespaces {
		return errors.New("--portable exports one namespace: select it with -n")
	}
	if cmd.Flags().Changed("project") {
		// The project's ID is qualified by the namespace of -n, as in staging/shop. The exported file declares that ID,
		// so applying it gives the same project with and without -n.
		namespace := strings.TrimPrefix(e.namespace, session.AllNamespaces) // "" without -n
		if e.project, err = resource.ProjectID(e.project, namespace); err != nil {
			return err
		}
	}

	return e.exportWithRetries(cmd.Context(), s, client, asJSON)
}

// exportAttempts is how often an export is tried. It starts over if resources were created while it ran.
const exportAttempts = 3

var errInconsistent = errors.New("resources are changing during the export; try again")

// exportWithRetries exports the resources. It starts over if they changed in a way that makes the result inconsistent.
func (e *exporter) exportWithRetries(ctx context.Context, s *commands, client *adminclient.Client, asJSON bool) error {
	status := s.StatusLine()
	w := e.newWriter(asJSON)
	for attempt := 1; ; attempt++ {
		out := newOutputFile(w)
		err := e.readResources(ctx, client, func(obj resource.Object) error {
			status.Set("exporting resource %d", out.resourceCount+1)
			return out.add(obj)
		})
		status.Clear()

		if err == nil {
			err = out.commit(s)
		}
		out.removeTempFile()
		if !errors.Is(err, errInconsistent) || attempt == exportAttempts {
			return err
		}
	}
}

// newWriter returns a writer of resource files for the options.
func (e *exporter) newWriter(asJSON bool) manifest.Writer {
	w := manifest.Writer{JSON: asJSON, Dir: e.dir, Project: e.project}
	if e.portable {
		w.Portable = true
		w.Namespace = e.namespace
		if _, name, hasNamespace := strings.Cut(e.project, "/"); hasNamespace {
			w.Project = name
		}
	}
	return w
}

// readResources calls write with each resource that is to be exported. The kinds are listed one after the other, so a
// resource can refer to one that was created after its kind was listed. In that case the error is [errInconsistent].
func (e *exporter) readResources(
	ctx context.Context,
	client *adminclient.Client,
	write func(resource.Object) error,
) error {
	scan := exportScan{seen: map[resource.Key]bool{}, forwardRefs: map[resource.Key]resource.Key{}}
	for _, kind := range resource.AllKinds {
		visit := func(data json.RawMessage) error {
			obj, err := decodeValid(kind, data)
			if err != nil {
				return err
			}
			scan.add(kind, obj)

			// With --project, the resources of other projects are left out.
			if owner := plan.ProjectOf(data); e.project != "" && owner != "" && owner != e.project {
				return nil
			}
			return write(obj)
		}

		if err := e.eachOfKind(ctx, client, kind, scan.collections, visit); err != nil {
			return err
		}
	}
	return scan.checkReferences()
}

// exportScan remembers what an export has read so far.
type exportScan struct {
	collections []resource.Key
	seen        map[resource.Key]bool
	// forwardRefs maps a target that had not been seen yet to a resource that refers to it. The target may still come:
	// the steps of a namespace or service may name a kind that is listed later.
	forwardRefs map[resource.Key]resource.Key
}

func (s *exportScan) add(kind *resource.Kind, obj resource.Object) {
	for _, ref := range obj.References() {
		if !s.seen[ref.Target] {
			s.forwardRefs[ref.Target] = obj.Key()
		}
	}
	// Nothing refers to the kinds that are stored last, so their many keys need not be kept.
	if kind.Stage != resource.StageLast {
		s.seen[obj.Key()] = true
	}
	if kind.Name == "collection" {
		s.collections = append(s.collections, obj.Key())
	}
}

// checkReferences returns an error that wraps [errInconsistent] if a resource refers to one that was never read.
func (s *exportScan) checkReferences() error {
	for target, from := range s.forwardRefs {
		if !s.seen[target] {
			return fmt.Errorf("%s refers to %s, which is newer: %w", from, target, errInconsistent)
		}
	}
	return nil
}

// eachOfKind calls visit with each resource of a kind that the options select. Documents are read from the given
// collections.
func (e *exporter) eachOfKind(
	ctx context.Context,
	client *adminclient.Client,
	kind *resource.Kind,
	collections []resource.Key,
	visit func(json.RawMessage) error,
) error {
	switch {
	case kind.Name == "secret" && !e.secrets, kind.Scope == resource.InCollection && !e.documents:
		return nil

	case kind.Scope == resource.InCollection:
		for _, c := range collections {
			if err := plan.EachDocument(ctx, client, c.Namespace, c.Name, visit); err != nil {
				return err
			}
		}
		return nil

	case kind.Name == "token": // tokens belong to no namespace, and not every caller may list them
		if e.namespace != session.AllNamespaces {
			return nil
		}
		err := plan.EachResource(ctx, client, kind, "", visit)
		if code := resource.CodeOf(err); code == resource.Unauthorized || code == resource.NotFound {
			return nil
		}
		return err

	case kind.Scope == resource.Global && e.namespace != session.AllNamespaces:
		// With -n, the only namespace to export is the selected one.
		data, err := client.Get(ctx, kind.KeyOf(e.namespace))
		if err != nil {
			return err
		}
		return visit(data)
	}
	return plan.EachResource(ctx, client, kind, e.namespace, visit)
}

// decodeValid decodes and validates a resource that the server has sent.
func decodeValid(kind *resource.Kind, data json.RawMessage) (resource.Object, error) {
	obj, err := resource.Decode(kind, data, resource.Strict)
	if err == nil {
		err = obj.Validate()
	}
	if err != nil {
		return nil, fmt.Errorf("the server has a %s that this version does not understand: %w", kind.Name, err)
	}
	return obj, nil
}

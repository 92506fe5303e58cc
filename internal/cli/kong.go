package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/importer/kong"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const kongHelp = `

Given a declarative configuration of Kong (a file with _format_version 1.1 to 3.0,
YAML or JSON), its services, routes, consumers and plugins are imported into the
namespace selected by -n, which is created if needed. $NAME, ${NAME} and decK's
${{ env "DECK_NAME" }} are read from the environment. Whatever is not converted is
listed with its line. If it may be a guard, its routes respond 501 until you
replace their first step.`

// file imports a Kong configuration or an OpenAPI document.
func (im *importer) file(cmd *cobra.Command, name string) error {
	text, err := im.session.readFile(name, manifest.MaxFile)
	if err != nil {
		return err
	}
	if kong.Detect(text) {
		return im.kong(cmd, name, text)
	}
	im.session.readAhead = map[string][]byte{name: text}
	return im.openAPI(cmd, name)
}

func (im *importer) kong(cmd *cobra.Command, file string, text []byte) error {
	s := im.session
	switch {
	case s.flags.namespace == everywhere:
		return errEverywhere
	case im.service != "":
		return errors.New("--service is only for OpenAPI documents; a Kong file has its own services")
	}
	if err := s.checkOutput(nil); err != nil {
		return err
	}
	options := kong.Options{File: file, Namespace: cmp.Or(s.flags.namespace, resource.DefaultNamespace), Getenv: s.program.Getenv}
	if err := newNamespace(options.Namespace).Validate(); err != nil {
		return fmt.Errorf("namespace: %w", err)
	}
	var result *kong.Result
	var err error
	if im.dir != "" {
		result, err = im.writeKong(text, options)
	} else {
		result, err = im.storeKong(cmd, text, options)
	}
	if err != nil || result.Incomplete() == 0 {
		return err
	}
	fmt.Fprintf(s.stderr, "incomplete: see the warnings marked \"not converted\" (%d)\n", result.Incomplete())
	return exitError{code: exitIncomplete}
}

func newNamespace(name string) *resource.Namespace {
	return &resource.Namespace{Name: name, StrictPaths: true, Errors: resource.ErrorsJSON}
}

// convertKong converts a file and prints its findings. Those that differ only in their line share a warning.
func (im *importer) convertKong(text []byte, options kong.Options) (*kong.Result, error) {
	result, err := kong.Convert(text, options)
	if err != nil {
		lines := strings.Split(err.Error(), "\n")
		for i := range lines {
			lines[i] = oneLine(lines[i])
		}
		return nil, errors.New(strings.Join(lines, "\n"))
	}
	const shown = 10
	lines := map[string][]string{}
	for _, f := range result.Findings {
		lines[f.String()] = append(lines[f.String()], fmt.Sprint(f.Line))
	}
	eachGroup(result.Findings, (*kong.Finding).String, func(f *kong.Finding, _ string) {
		warning := fmt.Sprintf("%s:%d: %s", options.File, f.Line, f)
		if others := lines[f.String()][1:]; len(others) > 0 {
			warning += " (also at " + strings.Join(others[:min(len(others), shown)], ", ")
			if len(others) > shown {
				warning += fmt.Sprintf(" and %d more", len(others)-shown)
			}
			warning += ")"
		}
		im.session.warn([]string{oneLine(warning)})
	})
	return result, nil
}

// storeKong stores all resources or none: if a guarded route were skipped, a wider one would get its requests.
func (im *importer) storeKong(cmd *cobra.Command, text []byte, options kong.Options) (*kong.Result, error) {
	client, err := im.session.client(cmd.Flags().Changed)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	existing, routes, err := readKongTarget(cmd.Context(), client, &options)
	if err != nil {
		return nil, err
	}
	result, err := im.convertKong(text, options)
	if err != nil {
		return nil, err
	}
	im.warnOfLeftovers(routes, result.Objects)
	objs := result.Objects
	if existing == nil {
		objs = slices.Insert(objs, 0, resource.Object(newNamespace(options.Namespace)))
	}
	if len(objs) == 0 {
		return nil, fmt.Errorf("%s has no services, routes or consumers", options.File)
	}
	ops := make([]adminclient.Operation, len(objs))
	for i, obj := range objs {
		ops[i].Put = obj
	}
	trial := &plan{ops: ops}
	if err := trial.ask(cmd.Context(), client); err != nil {
		reasons := refusals(err)
		if len(reasons) == 0 || len(trial.parts) > 1 { // the server numbers the operations of one part
			return nil, fmt.Errorf("%w; nothing was stored", err)
		}
		var errs []error
		for _, i := range slices.Sorted(maps.Keys(reasons)) {
			key := objs[min(i, len(objs)-1)].Key()
			problem := oneLine(key.String() + ": " + strings.Join(reasons[i], "; "))
			errs = append(errs, &manifest.Error{File: options.File, Line: result.Lines[key], Err: errors.New(problem)})
		}
		return nil, errors.Join(append(errs, errors.New("nothing was stored"))...)
	}
	if err := im.store(cmd, objs); err != nil {
		return nil, err
	}
	if existing != nil && existing.Errors == "" {
		im.suggestNamespace(options.Namespace)
	}
	return result, im.report()
}

// numberedName matches the name of a further route for one Kong route.
var numberedName = regexp.MustCompile(`^(.+)-\d+$`)

// warnOfLeftovers names the stored routes that an earlier import has split off a Kong route which now needs fewer.
// They lack the plugins that it has got since.
func (im *importer) warnOfLeftovers(stored []string, imported []resource.Object) {
	names := map[string]bool{}
	for _, obj := range imported {
		if key := obj.Key(); key.Kind == "route" {
			names[key.Name] = true
		}
	}
	for _, name := range stored {
		if parts := numberedName.FindStringSubmatch(name); parts != nil && names[parts[1]] && !names[name] {
			im.session.warn([]string{fmt.Sprintf("route %s seems to be left from an earlier import of the route %s, and still serves with its old steps: delete it", name, parts[1])})
		}
	}
}

func (im *importer) suggestNamespace(name string) {
	fmt.Fprintf(im.session.stderr, "note: for JSON error responses like Kong's, run: %s namespace set %s errors=json\n", im.session.program.Name, name)
}

// readKongTarget returns the namespace of an import, or nil if it does not exist, and the names of its routes. It
// collects its password hashes.
func readKongTarget(ctx context.Context, client *adminclient.Client, options *kong.Options) (_ *resource.Namespace, routes []string, _ error) {
	namespace := &resource.Namespace{Name: options.Namespace}
	data, err := client.Get(ctx, namespace.Key())
	if resource.CodeOf(err) == resource.NotFound {
		return nil, nil, nil
	}
	if err := cmp.Or(err, json.Unmarshal(data, namespace)); err != nil {
		return nil, nil, err
	}
	for _, kind := range []string{"service", "route"} {
		err := eachOf(ctx, client, resource.MustKind(kind), namespace.Name, func(data json.RawMessage) error {
			var holder struct {
				Name string          `json:"name"`
				Use  json.RawMessage `json:"use"`
			}
			err := json.Unmarshal(data, &holder)
			if kind == "route" {
				routes = append(routes, holder.Name)
			}
			options.AddPasswordHashes(&resource.Route{Use: holder.Use})
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return namespace, routes, nil
}

// writeKong writes resource files, unless the directory has some that may have been edited.
func (im *importer) writeKong(text []byte, options kong.Options) (*kong.Result, error) {
	target := filepath.Join(im.dir, kong.ResourceFile)
	if _, err := os.Stat(target); err == nil {
		return nil, fmt.Errorf("%s already exists; choose another directory", target)
	}
	result, err := im.convertKong(text, options)
	if err != nil {
		return nil, err
	}
	if options.Namespace != resource.DefaultNamespace { // listing default would replace its settings
		result.Objects = append(result.Objects, newNamespace(options.Namespace))
	}
	files, err := result.Files()
	if err := cmp.Or(err, im.session.checkStrict()); err != nil {
		return nil, err
	}
	if im.dryRun {
		fmt.Fprintf(im.session.stderr, "would write %d resources to %s\n", len(result.Objects), target)
		return result, nil
	}
	if err := writeKongFiles(im.dir, files); err != nil {
		return nil, err
	}
	fmt.Fprintf(im.session.stderr, "wrote %d resources to %s\n", len(result.Objects), target)
	if options.Namespace == resource.DefaultNamespace {
		im.suggestNamespace(options.Namespace)
	}
	return result, nil
}

func writeKongFiles(dir string, files []kong.File) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // it is a directory
	for _, f := range files {
		mode := os.FileMode(0o640)
		if f.Secret {
			mode = 0o600
		}
		if err := root.MkdirAll(path.Dir(f.Name), 0o750); err != nil {
			return err
		}
		if err := root.WriteFile(f.Name, f.Content, mode); err != nil {
			return err
		}
	}
	return nil
}

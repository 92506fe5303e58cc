package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/importer/openapi"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// openAPI imports a document.
func (im *importer) openAPI(cmd *cobra.Command, file string) error {
	s := im.session
	if s.flags.namespace == everywhere {
		return errEverywhere
	}
	if err := s.checkOutput(nil); err != nil {
		return err
	}
	if !im.security && im.issuer+im.audience != "" {
		return errors.New("input error: --issuer and --audience need --security")
	}
	found, err := im.readOpenAPI(file)
	if err != nil {
		return err
	}
	if im.dir != "" {
		err = im.writeOpenAPI(file, found)
	} else {
		err = im.storeOpenAPI(cmd, file, found)
	}
	if err == nil && found.Incomplete {
		return exitError{code: exitIncomplete}
	}
	return err
}

// storeOpenAPI changes the routes that are there, and makes the others.
func (im *importer) storeOpenAPI(cmd *cobra.Command, file string, found *openapi.Found) error {
	s := im.session
	client, err := s.client(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()
	namespace := &resource.Namespace{Name: found.Service.Namespace, StrictPaths: true, Errors: resource.ErrorsJSON}
	existing, err := stored(cmd.Context(), client, namespace.Key())
	if err != nil {
		return err
	}
	var objs []resource.Object
	served := false
	if existing == nil {
		objs = append(objs, namespace)
	} else if served, err = im.merge(cmd.Context(), client, found); err != nil {
		return err
	}
	more, err := im.objects(found, served)
	if err != nil {
		return err
	}
	objs = append(objs, more...)
	im.warn(file, found.Warnings)
	if err := im.store(cmd, objs); err != nil {
		return err
	}
	return im.report()
}

// merge adapts the import to the routes of an existing namespace, and reports whether that has the service.
func (im *importer) merge(ctx context.Context, client *adminclient.Client, found *openapi.Found) (served bool, err error) {
	var routes []*resource.Route
	err = eachOf(ctx, client, resource.MustKind("route"), found.Service.Namespace, func(data json.RawMessage) error {
		obj, err := decodeValid(resource.MustKind("route"), data)
		if err == nil {
			routes = append(routes, obj.(*resource.Route))
		}
		return err
	})
	if err != nil {
		return false, err
	}
	again := found.Merge(routes)
	data, err := stored(ctx, client, found.Service.Key())
	if data == nil {
		return false, err
	}
	// Generators give many APIs the same title. After a first import, other URLs are the user's edit.
	var service resource.Service
	if json.Unmarshal(data, &service) == nil && !again && found.Service.URLs != nil && !slices.Contains(service.URLs, found.Service.URLs[0]) {
		found.Warnings = append(found.Warnings, openapi.Warning{Place: "info.title", Problem: fmt.Sprintf(
			"selects the existing service %s, which does not lead to %s; if this is another API, create a service and pass --service",
			service.Name, found.Service.URLs[0])})
	}
	return true, nil
}

// stored returns a resource of the server, or nil.
func stored(ctx context.Context, client *adminclient.Client, key resource.Key) (json.RawMessage, error) {
	data, err := client.Get(ctx, key)
	if resource.CodeOf(err) == resource.NotFound {
		return nil, nil
	}
	return data, err
}

// readDescription returns a YAML or JSON file as JSON.
func (im *importer) readDescription(file string) (json.RawMessage, error) {
	text, err := im.session.readFile(file, manifest.MaxFile)
	if err != nil {
		return nil, err
	}
	data, err := manifest.JSON(text)
	if wrong, ok := errors.AsType[*manifest.Error](err); ok {
		wrong.File = file
		return nil, wrong
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return data, nil
}

// maxReferenced bounds the files that a description refers to, in bytes of their JSON.
const maxReferenced = 4 * manifest.MaxFile

// referenced returns a function that reads the files that a description in dir refers to.
func (im *importer) referenced(dir string) func(string) (json.RawMessage, error) {
	size := 0
	return func(name string) (json.RawMessage, error) {
		file := dir + string(filepath.Separator) + filepath.FromSlash(name) // never "-", which is standard input
		switch info, err := os.Stat(file); {
		case err != nil:
			return nil, err
		case !info.Mode().IsRegular():
			return nil, errors.New("it is not a regular file")
		case size > maxReferenced:
			return nil, fmt.Errorf("the referenced files exceed %d bytes", maxReferenced)
		}
		data, err := im.readDescription(file)
		size += len(data)
		return data, err
	}
}

func (im *importer) readOpenAPI(file string) (*openapi.Found, error) {
	data, err := im.readDescription(file)
	if err != nil {
		return nil, err
	}
	found, err := openapi.Read(data, openapi.Options{
		Namespace: cmp.Or(im.session.flags.namespace, resource.DefaultNamespace),
		Name:      filepath.Base(file), Load: im.referenced(filepath.Dir(file)),
		Security: im.security, Issuer: im.issuer, Audience: im.audience,
	})
	if err != nil {
		mistakes := strings.Split(err.Error(), "\n")
		for i, text := range mistakes {
			mistakes[i] = oneLine(file + ": " + text)
		}
		return nil, errors.New(strings.Join(mistakes, "\n"))
	}
	if im.service != "" {
		found.Service.Name, found.Service.URLs = im.service, nil
		for _, route := range found.Routes {
			route.Service = im.service
		}
	}
	return found, nil
}

// objects are what is to be stored. A service that is there stays as it is: its URLs may be others by now.
func (im *importer) objects(found *openapi.Found, served bool) (objs []resource.Object, err error) {
	switch {
	case served:
	case im.service != "":
		return nil, fmt.Errorf("service %s not found; create it first", im.service)
	case found.Service.URLs == nil:
		return nil, fmt.Errorf("the document specifies no server host; create the service %s first, or select one with --service", found.Service.Name)
	default:
		objs = append(objs, found.Service)
	}
	for _, route := range found.Routes {
		objs = append(objs, route)
	}
	return objs, nil
}

// writeOpenAPI writes a resource file, but never over one: that may have been edited.
func (im *importer) writeOpenAPI(file string, found *openapi.Found) error {
	there := filepath.Join(im.dir, "resources.yaml")
	if _, err := os.Stat(there); err == nil {
		return fmt.Errorf("%s already exists; choose another directory, or import into a server, which preserves edits to routes", there)
	}
	objs, err := im.objects(found, im.service != "")
	if err != nil {
		return err
	}
	im.warn(file, found.Warnings)
	return im.write(objs)
}

// warn lists what is not done. A problem at several places has one line, unless --verbose is set.
func (im *importer) warn(file string, warnings []openapi.Warning) {
	group := func(w openapi.Warning) openapi.Warning {
		if !im.session.flags.verbose {
			w.Place = ""
		}
		return w
	}
	eachGroup(warnings, group, func(w openapi.Warning, more string) {
		im.session.warn([]string{oneLine(file + ": " + w.Place + " " + w.Problem + more)})
	})
}

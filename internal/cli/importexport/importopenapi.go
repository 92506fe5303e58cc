package importexport

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/importer/kong"
	"github.com/dgate-io/caddy-dgate/internal/importer/openapi"
	"github.com/dgate-io/caddy-dgate/internal/importer/reimport"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// importOpenAPI converts an OpenAPI document, and stores the result or writes it to --dir. If parts of the document
// could not be converted, the command exits with exitIncomplete.
func (im *importer) importOpenAPI(cmd *cobra.Command, file string) error {
	s := im.session
	if s.Flags.Namespace == session.AllNamespaces {
		return session.ErrAllNamespaces
	}
	if err := s.CheckOutputFormat(nil); err != nil { // nil: there is no source code to print
		return err
	}
	if !im.security && (im.issuer != "" || im.audience != "") {
		return errors.New("input error: --issuer and --audience need --security")
	}

	converted, err := im.readOpenAPI(file)
	if err != nil {
		return err
	}

	if im.dir != "" {
		err = im.writeOpenAPI(file, converted)
	} else {
		err = im.storeOpenAPI(cmd, file, converted)
	}
	if err != nil {
		return err
	}

	if converted.IsIncomplete {
		return session.Exit(exitIncomplete, "")
	}
	return nil
}

// storeOpenAPI stores the routes and services of an OpenAPI description on the server: as the members of the project,
// if there is one, or else as new resources.
func (im *importer) storeOpenAPI(cmd *cobra.Command, file string, converted *openapi.Result) error {
	s := im.session
	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()
	client = client.WithSource(adminclient.FromImport)

	target, err := readTargetNamespace(cmd.Context(), client, converted.Service.Namespace, "route", "service")
	if err != nil {
		return err
	}
	described := servicesAndRoutes(converted.Services(), converted)
	if err := target.identifyEarlierImport(reimport.OpenAPI, file, described); err != nil {
		return err
	}

	if im.project != "" {
		return im.storeOpenAPIProject(cmd, target, converted)
	}
	return im.createOpenAPI(cmd, target, converted)
}

// createOpenAPI creates the converted services and routes outside any project.
func (im *importer) createOpenAPI(cmd *cobra.Command, target *importTarget, converted *openapi.Result) error {
	services, err := im.servicesToCreate(target, converted)
	if err != nil {
		return err
	}
	if err := im.completeRoutes(target, converted, services); err != nil {
		return err
	}

	c := creation{importer: im, cmd: cmd, target: target, projectName: strings.ToLower(converted.Service.Name)}
	// A project would replace the service that the routes use, along with its steps, unless --service selects it.
	usesOneStoredService := len(services) == 0 && len(converted.OtherServices) == 0
	if im.service == "" && usesOneStoredService && !target.hasNamesakeOfOtherAPI(converted.Service) {
		c.projectFlags = []string{"--service", converted.Service.Name}
	}

	objs, err := c.prepare(servicesAndRoutes(services, converted))
	if err != nil {
		return err
	}
	if err := c.store(objs); err != nil {
		return err
	}

	im.suggestPreflight()
	return im.reportSkipped()
}

// hasNamesakeOfOtherAPI reports whether another import or a project has a service with the name of the described one,
// and another URL.
func (t *importTarget) hasNamesakeOfOtherAPI(described *resource.Service) bool {
	stored, exists := t.StoredResource(described.Key()).(*resource.Service)
	if !exists || !leadsElsewhere(stored, described) {
		return false
	}
	return t.IsFromOtherImport(stored.Key()) || stored.Project != ""
}

// leadsElsewhere reports whether a stored service lacks the URL of the described one.
func leadsElsewhere(stored, described *resource.Service) bool {
	return described.URLs != nil && !slices.Contains(stored.URLs, described.URLs[0])
}

// completeRoutes makes the converted routes ready for the target namespace, and prints the warnings of the conversion.
// It fails if a forgotten --security would leave routes unguarded. services are those to be stored.
func (im *importer) completeRoutes(
	target *importTarget, converted *openapi.Result, services []*resource.Service,
) error {
	isFromEarlierImport := func(key resource.Key) bool {
		isMember := im.project != "" && target.StoredResource(key).Metadata().Project == im.projectID
		return isMember || target.Owns(key)
	}
	storedRoutes := reimport.OfType[*resource.Route](target.stored)
	if err := converted.CheckSecurity(storedRoutes, isFromEarlierImport); err != nil {
		return err
	}

	converted.RecordGuards()
	if im.preflight {
		converted.AddPreflights()
	}
	target.applyDenyByDefault(converted, services)
	im.printWarnings(im.source, converted.Warnings)
	return nil
}

// applyDenyByDefault prepares the routes for the namespace's denyByDefault setting, if it is on. services are those to
// be stored, and take precedence over the stored ones.
func (t *importTarget) applyDenyByDefault(converted *openapi.Result, services []*resource.Service) {
	if !t.namespace.DenyByDefault {
		return
	}
	converted.AdaptToDenyByDefault(func(name string) bool {
		key := resource.Key{Kind: "service", Namespace: t.namespace.Name, Name: name}
		service, _ := t.StoredResource(key).(resource.PolicyHolder)
		if i := slices.IndexFunc(services, func(s *resource.Service) bool { return s.Name == name }); i >= 0 {
			service = services[i]
		}
		return openapi.HasGuard(t.namespace) || openapi.HasGuard(service)
	})
}

func (im *importer) suggestPreflight() {
	if !im.preflight {
		fmt.Fprintln(
			im.session.Stderr,
			"note: browsers on other origins need a cors step, or --preflight if the API handles CORS itself",
		)
	}
}

// servicesToCreate returns the services of an import without a project, and adds warnings about them to converted. It
// leaves out a stored service that no import of this API has created: the routes use that one as it is.
func (im *importer) servicesToCreate(
	target *importTarget, converted *openapi.Result,
) (services []*resource.Service, _ error) {
	main, _ := target.StoredResource(converted.Service.Key()).(*resource.Service)
	mainHasUserSteps := main != nil && !target.Owns(main.Key()) && len(main.Steps()) > 0

	for _, service := range converted.Services() {
		stored, exists := target.StoredResource(service.Key()).(*resource.Service)
		if exists && !target.Owns(service.Key()) {
			// The service is named after the API's title, and generators give many APIs the same one.
			if leadsElsewhere(stored, service) {
				converted.Warnings = append(converted.Warnings, otherURLsWarning(service))
			}
			continue
		}
		if service.URLs == nil && exists { // the description names no host, or --service selects it
			continue
		}
		if service.URLs == nil {
			return nil, im.missingServiceError(service)
		}

		// An operation with a server of its own must not bypass the steps that the user has put on the API's service.
		if mainHasUserSteps {
			service.Use = main.Use
			converted.Warnings = append(converted.Warnings, inheritedStepsWarning(service, main))
		}
		services = append(services, service)
	}
	return services, nil
}

// inheritedStepsWarning says that a new service gets the steps of a stored one.
func inheritedStepsWarning(service, stored *resource.Service) openapi.Warning {
	return openapi.Warning{
		Rule:     lint.ImportChangesAccess,
		Resource: service.Key(),
		Place:    "servers",
		Problem:  fmt.Sprintf("needs the new service %s, which gets the steps of %s", service.Name, stored.Name),
	}
}

// otherURLsWarning says that the stored service with the name of service lacks its first URL.
func otherURLsWarning(service *resource.Service) openapi.Warning {
	return openapi.Warning{
		Rule:     lint.OpenAPIServer,
		Resource: service.Key(),
		Place:    "info.title",
		Problem: fmt.Sprintf(
			"selects the existing service %s, which does not lead to %s; if this is another API, create a service and pass --service",
			service.Name,
			service.URLs[0],
		),
	}
}

// readDescription returns a YAML or JSON file as JSON.
func (im *importer) readDescription(file string) (json.RawMessage, error) {
	text, err := im.session.ReadFile(file, manifest.MaxFile)
	if err != nil {
		return nil, err
	}

	data, err := manifest.ToJSON(text)
	if manifestErr, ok := errors.AsType[*manifest.Error](err); ok {
		manifestErr.File = file
		return nil, manifestErr
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return data, nil
}

// maxTotalInputSize bounds, in bytes, all files of a Kong configuration together, and the JSON of the files that an
// OpenAPI description refers to.
const maxTotalInputSize = 4 * manifest.MaxFile

// referenceLoader returns a function that reads the files that a description in dir refers to.
func (im *importer) referenceLoader(dir string) func(string) (json.RawMessage, error) {
	size := 0

	return func(name string) (json.RawMessage, error) {
		file := dir + string(filepath.Separator) + filepath.FromSlash(name) // never "-", which is standard input
		switch info, err := os.Stat(file); {
		case err != nil:
			return nil, err
		case !info.Mode().IsRegular():
			return nil, errors.New("it is not a regular file")
		case size > maxTotalInputSize:
			return nil, fmt.Errorf("the referenced files exceed %d bytes", maxTotalInputSize)
		}

		data, err := im.readDescription(file)
		size += len(data)
		return data, err
	}
}

// readOpenAPI converts the description in a file. Each line of an error begins with the file's name.
func (im *importer) readOpenAPI(file string) (*openapi.Result, error) {
	data, err := im.readDescription(file)
	if err != nil {
		return nil, err
	}

	converted, err := openapi.Read(data, openapi.Options{
		Namespace:      cmp.Or(im.session.Flags.Namespace, resource.DefaultNamespace),
		Name:           filepath.Base(file),
		Load:           im.referenceLoader(filepath.Dir(file)),
		Service:        im.service,
		ImportSecurity: im.security,
		Issuer:         im.issuer,
		Audience:       im.audience,
	})
	if err != nil {
		lines := strings.Split(err.Error(), "\n")
		for i, text := range lines {
			lines[i] = display.SafeLine(file + ": " + text)
		}
		return nil, errors.New(strings.Join(lines, "\n"))
	}
	return converted, nil
}

func (im *importer) missingServiceError(service *resource.Service) error {
	if im.service != "" {
		return fmt.Errorf("service %s not found; create it first", im.service)
	}
	return fmt.Errorf(
		"the document specifies no server host; create the service %s first, or select one with --service",
		service.Name,
	)
}

func servicesAndRoutes(services []*resource.Service, converted *openapi.Result) (objs []resource.Object) {
	for _, service := range services {
		objs = append(objs, service)
	}
	for _, route := range converted.Routes {
		objs = append(objs, route)
	}
	return objs
}

// describedServices returns the services that the description defines, regardless of any stored ones.
func (im *importer) describedServices(converted *openapi.Result) ([]*resource.Service, error) {
	if im.service != "" {
		return nil, nil
	}
	services := converted.Services()
	if slices.ContainsFunc(services, func(s *resource.Service) bool { return s.URLs == nil }) {
		return nil, errors.New("the document specifies no server host; create a service, and select it with --service")
	}
	return services, nil
}

// writeOpenAPI writes the converted services and routes to a resource file in --dir.
func (im *importer) writeOpenAPI(file string, converted *openapi.Result) error {
	previousImport, err := im.readPreviousImport(file)
	if err != nil {
		return err
	}
	services, err := im.describedServices(converted)
	if err != nil {
		return err
	}

	if im.preflight {
		converted.AddPreflights()
	}
	converted.AdaptToDenyByDefault(nil) // nil: without a server, no guards are known
	im.printWarnings(file, converted.Warnings)
	im.suggestPreflight()

	var text bytes.Buffer
	objs := servicesAndRoutes(services, converted)
	const boundToNamespace = false
	if err := im.fileWriter(boundToNamespace).Write(&text, objs); err != nil {
		return err
	}
	return im.writeGenerated(previousImport, []kong.File{{Name: kong.ResourceFile, Content: text.Bytes()}}, len(objs))
}

// printWarnings prints the warnings of a conversion. A problem at several places gets one line, unless --verbose is set
// or it is in an x-kong extension.
func (im *importer) printWarnings(file string, warnings []openapi.Warning) {
	// Warnings are in one group if groupKey, which clears where they occur, makes them equal.
	groupKey := func(w openapi.Warning) openapi.Warning {
		if !im.session.Flags.Verbose && !strings.Contains(w.Place, "x-kong-") {
			w.Place = ""
			w.Resource = resource.Key{}
		}
		return w
	}

	// Drop the warnings that the user has accepted before grouping, so that accepting the first of a group does not
	// hide the others.
	warnings = slices.DeleteFunc(slices.Clone(warnings), func(w openapi.Warning) bool {
		return im.session.Flags.WarningOptions.Accepts(w.Finding("")) // "": no prefix for the message
	})

	forFirstOfEachGroup(warnings, groupKey, func(w openapi.Warning, more string) {
		finding := w.Finding(file + ": ")
		finding.Message = display.SafeLine(finding.Message + more)
		im.session.Warn(finding)
	})
}

package adminext

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/importer/kong"
	"github.com/dgate-io/caddy-dgate/internal/importer/openapi"
	"github.com/dgate-io/caddy-dgate/internal/importer/reimport"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Limits on a file uploaded for import. dgate-cli accepts larger files, because it converts them on the client.
const (
	maxUpload          = 4 << 20
	maxUploadPasswords = 50
	uploadHint         = "; use dgate-cli import or dgate-cli apply"
)

// upload is a file to import. Converting it reads neither the server's files nor its environment.
type upload struct {
	Name      string `json:"name"`
	Content   []byte `json:"content"`
	Namespace string `json:"namespace"`
	// Upstream overrides the server URL of an OpenAPI document. If Security is true, the document's security schemes
	// are enforced.
	Upstream string `json:"upstream"`
	Security bool   `json:"security"`

	storedNamespace resource.Namespace // the stored namespace to import into; zero if it does not exist
}

// conversion holds the resources read from an upload.
type conversion struct {
	format                string
	objects               []resource.Object
	requiredNamespaces    required.Namespaces // the namespaces that must have the safe defaults
	namespacesWithEdition []required.Listed
	warnings              lint.Findings
	kong                  *kong.Result // nil for other formats
}

type importResult struct {
	adminapi.Applied
	Format string `json:"format"`
}

// importFile atomically creates the resources in an uploaded file. Of the existing resources it replaces only
// namespaces, because replacing a route could drop its access control policies.
func importFile(c *call) (*reply, error) {
	dryRun, err := c.boolParam("dryRun")
	if err != nil {
		return nil, err
	}

	file, warnings, err := c.readUpload()
	if err != nil {
		return nil, err
	}

	conv, err := file.convert()
	if err != nil {
		return nil, err
	}
	if conv.kong != nil && conv.kong.Workspace != "" {
		err := c.db.View(func(r *state.Reader) error { return checkSameKongWorkspace(r, file.Namespace, conv.kong) })
		if err != nil {
			return nil, err
		}
	}

	// Check access before WithRequiredNamespaces, whose error would name the routes of these namespaces.
	for _, n := range conv.requiredNamespaces {
		if err := c.rights.checkNamespace(n.Name); err != nil {
			return nil, err
		}
	}
	changes, namespaceWarnings, err := change.WithRequiredNamespaces(c.db, conv.requiredNamespaces, conv.changes())
	if err != nil {
		return nil, err
	}

	// These warnings name routes too.
	for _, listed := range conv.namespacesWithEdition {
		if err := c.rights.checkNamespace(listed.Namespace.Name); err != nil {
			return nil, err
		}
	}
	editionWarnings, err := change.EditionWarnings(c.db, conv.namespacesWithEdition, changes)
	if err != nil {
		return nil, err
	}

	conv.warnings = append(conv.warnings, namespaceWarnings...)
	conv.warnings = append(conv.warnings, editionWarnings...)
	if err := change.RejectWarningsIfStrict(c.r.Context(), conv.warnings); err != nil {
		return nil, err
	}

	origin := c.origin()
	origin.Source = "import" // so that the file brings back nothing that was revoked
	c.r = c.r.WithContext(state.WithOrigin(c.r.Context(), origin))

	body, applyWarnings, err := c.applyOrPlan(changes, dryRun)
	if resource.CodeOf(err) == resource.PreconditionFailed {
		return nil, resource.Errorf(
			resource.PreconditionFailed, "%v; an upload only creates resources%s", err, uploadHint,
		)
	}
	if err != nil {
		return nil, err
	}

	warnings = append(warnings, conv.warnings...)
	warnings = append(warnings, applyWarnings...)
	return c.replyWithWarnings(http.StatusOK, importResult{Applied: body, Format: conv.format}, warnings), nil
}

// changes returns a change for each resource. Except for a namespace, it fails if the resource exists already.
func (conv conversion) changes() []change.Change {
	changes := make([]change.Change, len(conv.objects))
	for i, obj := range conv.objects {
		changes[i].Object = obj
		if obj.Key().Kind != "namespace" {
			changes[i].If = state.Condition{Mode: state.Absent}
		}
	}
	return changes
}

// checkSameKongWorkspace fails if the namespace has routes or keys from another workspace of Kong.
func checkSameKongWorkspace(r *state.Reader, namespace string, result *kong.Result) error {
	for _, kind := range []string{"route", "key"} {
		for record, err := range r.List(kind, namespace) {
			obj := resource.MustKind(kind).New()
			if err := cmp.Or(err, json.Unmarshal(record.Data, obj)); err != nil {
				return err
			}
			if err := result.CheckWorkspace(obj); err != nil {
				return resource.Errorf(resource.BadRequest, "%v", err)
			}
		}
	}
	return nil
}

// readUpload decodes the request body, fills in its defaults, and loads the namespace to import into.
func (c *call) readUpload() (file upload, warnings lint.Findings, err error) {
	// Allow for base64, which makes the file a third larger.
	data, err := readBodyUpTo(2*maxUpload, uploadHint, c.w, c.r)
	if err != nil {
		return file, nil, err
	}
	if err := json.Unmarshal(data, &file); err != nil {
		return file, nil, &resource.Error{
			Code:    resource.BadRequest,
			Message: `the body must have a file in base64, as in {"name":"openapi.yaml","content":"…"}`,
			Err:     err,
		}
	}

	file.Name = cmp.Or(file.Name, "upload")
	file.Namespace = cmp.Or(file.Namespace, c.app.DefaultNamespace())
	if len(file.Content) > maxUpload {
		return file, nil, resource.Errorf(
			resource.TooLarge, "%s is larger than %d MiB%s", file.Name, maxUpload>>20, uploadHint,
		)
	}

	if err := c.rights.checkNamespace(file.Namespace); err != nil {
		return file, nil, err
	}

	err = c.db.View(func(r *state.Reader) error {
		record, found, err := r.Get(resource.Key{Kind: "namespace", Name: file.Namespace})
		if !found {
			return err
		}
		return json.Unmarshal(record.Data, &file.storedNamespace)
	})
	if err != nil {
		return file, nil, err
	}

	warnings, err = c.warnAboutUnknownFields(data, file)
	return file, warnings, err
}

// convert returns the resources in the file. Those that come from another format are marked as imported.
func (u upload) convert() (conversion, error) {
	content, err := text.DecodeToUTF8(u.Content)
	if err != nil {
		return conversion{}, resource.Errorf(resource.BadRequest, "%s: %v", u.Name, err)
	}
	u.Content = content

	conv, err := u.fromDetectedFormat()
	switch {
	case err != nil && conv.format == "openapi": // the error names the missing "upstream" field
		return conv, resource.ValidationError(err)
	case err != nil:
		return conv, resource.Errorf(resource.BadRequest, "%v", err)
	case len(conv.objects) == 0:
		return conv, resource.Errorf(resource.BadRequest, "%s has no resources", u.Name)
	case len(conv.objects) > state.MaxOps:
		return conv, resource.Errorf(
			resource.TooLarge, "%s has more than %d resources%s", u.Name, state.MaxOps, uploadHint,
		)
	}

	if conv.format != "resources" {
		// The source is recorded as "upload" rather than the file name, because two uploads with the same name may be
		// unrelated.
		newImport := reimport.New(conv.format, "upload", nil, conv.objects) // nil: no resources of an earlier import
		newImport.Mark(conv.objects)
	}
	return conv, nil
}

// fromDetectedFormat reads the file as an OpenAPI document, a configuration of Kong, or else a resource file.
func (u upload) fromDetectedFormat() (conversion, error) {
	if document := openAPIDocument(u.Content); document != nil {
		return u.fromOpenAPI(document)
	}
	if u.Upstream != "" || u.Security {
		return conversion{}, errors.New("upstream and security are only for OpenAPI documents")
	}
	if kong.Detect(u.Content) {
		return u.fromKong()
	}
	return u.fromResourceFile()
}

// openAPIDocument returns content as JSON if it has a top-level "openapi" or "swagger" field, and nil otherwise.
func openAPIDocument(content []byte) json.RawMessage {
	var versions struct{ OpenAPI, Swagger json.RawMessage }
	document, err := manifest.ToJSON(content)
	if err != nil || json.Unmarshal(document, &versions) != nil {
		return nil
	}
	if versions.OpenAPI == nil && versions.Swagger == nil {
		return nil
	}
	return document
}

// fromOpenAPI converts an OpenAPI document to services and routes. After an error, the result has its format set only
// if the document is valid but lacks an upstream.
func (u upload) fromOpenAPI(document json.RawMessage) (conversion, error) {
	api, err := openapi.Read(document, openapi.Options{
		Namespace:      u.Namespace,
		Name:           u.Name,
		ImportSecurity: u.Security,
		Load: func(string) (json.RawMessage, error) {
			return nil, errors.New("an uploaded document cannot refer to other files; use dgate-cli import")
		},
	})
	if err != nil {
		return conversion{}, fmt.Errorf("%s: %w", u.Name, err)
	}

	conv := conversion{format: "openapi"}
	if u.Upstream != "" {
		api.Service.URLs = []string{u.Upstream}
	}
	for _, service := range api.Services() {
		if service.URLs == nil {
			return conv, resource.Invalid("upstream", "", "is required, because the document specifies no server host")
		}
		if u.Upstream != "" {
			service.URLs = api.Service.URLs
		}
		conv.objects = append(conv.objects, service)
	}

	api.RecordGuards()
	if u.storedNamespace.DenyByDefault {
		// The namespace refuses routes without a guard, unless it has a guard of its own. The callback reports whether
		// the routes of a service inherit a guard.
		api.AdaptToDenyByDefault(func(string) bool { return openapi.HasGuard(&u.storedNamespace) })
	}
	for _, route := range api.Routes {
		conv.objects = append(conv.objects, route)
	}

	for _, w := range api.Warnings {
		conv.warnings = append(conv.warnings, w.Finding("")) // "": no prefix for the message
	}
	return conv, nil
}

// fromKong converts a declarative configuration of Kong. All environment variables in it are empty.
func (u upload) fromKong() (conversion, error) {
	usesEnv := false
	result, err := kong.Convert([]kong.File{{Name: u.Name, Content: u.Content}}, kong.Options{
		DenyByDefault: u.storedNamespace.DenyByDefault,
		Namespace:     u.Namespace,
		MaxPasswords:  maxUploadPasswords,
		Getenv: func(string) string {
			usesEnv = true
			return ""
		},
	})
	if err != nil && usesEnv {
		return conversion{}, fmt.Errorf("%w\nan uploaded file has no environment variables; use dgate-cli import", err)
	}
	if err != nil {
		return conversion{}, err
	}

	conv := conversion{format: "kong", objects: result.Objects, kong: result}
	for _, f := range result.Findings {
		conv.warnings = append(conv.warnings, f.Warning())
	}
	return conv, nil
}

// fromResourceFile reads one of DGate's own resource files.
func (u upload) fromResourceFile() (conversion, error) {
	listed, err := manifest.ReadUpload(u.Name, u.Content, u.Namespace)
	if err == nil {
		err = listed.Resources.DefectsError(listed.Defects) // an upload only creates resources
	}
	if err == nil {
		u.storedNamespace.Name = u.Namespace // the namespace may not be stored yet
		err = listed.CheckNoGuardsLost(func() (*resource.Namespace, error) { return &u.storedNamespace, nil })
	}

	conv := conversion{
		format:                "resources",
		requiredNamespaces:    listed.Resources.RequiredNamespaces(),
		namespacesWithEdition: listed.Resources.NamespacesWithEdition(),
		warnings:              listed.Warnings,
	}
	for _, r := range listed.Resources {
		conv.objects = append(conv.objects, r.Object)
	}
	return conv, err
}

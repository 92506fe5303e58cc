package importexport

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient/original"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/importer/kong"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const importHelp = `Import an OpenAPI description, a Kong configuration, or an original DGate.

Given a Swagger 2.0 or OpenAPI 3.0 or 3.1 file (YAML or JSON), each operation
becomes a route in the namespace selected by -n, with a validate policy for its
parameters and body. Warnings name what is not checked. References may lead to
local files, but not to the network. Routes proxy to --service, or to a service
created from the first server, whose path prefixes the route paths.
--verbose lists every occurrence of a warning.
--security turns security schemes into key-auth, jwt and auth steps.
--preflight passes CORS preflight requests to an API that handles them itself.

--from reads the resources of a running original DGate (v0.11) without changing
them: all namespaces, unless -n is given.

The command shows a plan (+ create, ~ change) and asks for confirmation if run in
a terminal. It stores resources in one transaction, then documents in batches.

To repeat an import, pass --project. It works like apply --prune: it replaces the
members of that project, including your edits, and deletes those that the source
no longer has. Without --project, an import of files only creates resources. If it
would replace one, it stores nothing, and prints the command with --project.

Resources that are invalid here or that the original does not expose (secret
values, documents in private collections) are skipped and listed with the reason.
--dir stores nothing and writes resource files to review and pass to apply -f.
Importing the same file again replaces them, unless you have edited them.

Exits with 0 if everything was imported, 2 if something was skipped, and 1 if
nothing could be read or stored.`

// importer holds the flags and the state of one import command.
type importer struct {
	session     *commands
	fromAddress string
	fromAuth    string
	fromHeaders []string
	dir         string
	service     string
	yes         bool
	dryRun      bool
	prune       bool

	project, projectID string // the value of --project, and its [resource.ProjectID]
	adopt              bool

	source    string                            // the first argument
	positions map[resource.Object]kong.Position // where in the Kong files each resource is defined

	removals []resource.Key // what the project deletes of an import without a project

	security, preflight bool // for an OpenAPI document
	issuer, audience    string

	skipped []original.Unread // what is not imported, with the reasons
}

// importCommand returns the command that imports an OpenAPI description, Kong files, or a running original DGate. The
// original DGate is the standalone gateway that preceded these Caddy modules.
func (s *commands) importCommand() *cobra.Command {
	im := &importer{session: s}
	cmd := &cobra.Command{
		Use:     "import [<file>…]",
		Short:   "Import an OpenAPI document, a Kong file or an original DGate",
		GroupID: session.GroupFiles,
		Long:    importHelp + kongHelp,
		Example: session.SafeDefaultsExample(s.ProgramName) + "\n" +
			"  " + s.ProgramName + " import openapi.yaml --project orders --security\n" +
			"  " + s.ProgramName + " import kong.yml --project shop --dir ./dgate\n" +
			"  " + s.ProgramName + " import --from http://10.0.0.1:9080 --dry-run\n" +
			"  " + s.ProgramName + " import --from http://10.0.0.1:9080 --from-auth admin --dir ./dgate",
		Args: cobra.ArbitraryArgs,
		RunE: im.run,
	}

	s.AddStrictFlags(cmd)
	s.AddShowValuesFlag(cmd)
	im.addFlags(cmd)
	return session.Confined(cmd)
}

// addFlags defines the flags that only the import command has, and binds them to im.
func (im *importer) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(
		&im.fromAddress, "from", "", "admin `address` of the original: a URL, which may have credentials and a query",
	)
	flags.StringVar(&im.fromAuth, "from-auth", "", "`user:password` for --from; prompts if the password is omitted")
	flags.StringArrayVar(
		&im.fromHeaders, "from-header", nil, "`header` to send to --from, such as 'X-DGate-Key: key'; may be repeated",
	)
	flags.StringVar(&im.dir, "dir", "", "write resource files to this `directory`, and store nothing")
	flags.StringVar(&im.service, "service", "", "`name` of the service for the routes of an OpenAPI document")
	flags.BoolVar(
		&im.security, "security", false, "turn the security schemes of an OpenAPI document into authentication steps",
	)
	flags.StringVar(&im.issuer, "issuer", "", "`URL` of the issuer of bearer tokens, for --security")
	flags.StringVar(&im.audience, "audience", "", "`audience` that bearer tokens must have, for --security")
	flags.BoolVar(
		&im.preflight, "preflight", false,
		"add routes that pass CORS preflight requests to the API of an OpenAPI document",
	)
	flags.BoolVar(&im.prune, "prune", false, "accept empty files, and delete what an import without a project has left")
	flags.StringVar(&im.project, "project", "", "`name` of the project whose members the import replaces")
	flags.BoolVar(&im.adopt, "adopt", false, "take over resources that belong to another project")
	flags.BoolVarP(&im.yes, "yes", "y", false, "do not ask for confirmation")
	flags.BoolVar(&im.dryRun, "dry-run", false, "show the plan without storing anything")
}

// run checks the flags, and imports the files in args, or else the resources of the original DGate (v0.11) at --from.
func (im *importer) run(cmd *cobra.Command, args []string) error {
	// The reader of an original DGate takes "" for all namespaces.
	if im.fromAddress != "" && im.session.Flags.Namespace == session.AllNamespaces {
		im.session.Flags.Namespace = ""
	}
	if cmd.Flags().Changed("project") {
		var err error
		if im.projectID, err = resource.ProjectID(im.project, im.session.Flags.Namespace); err != nil {
			return fmt.Errorf("input error: %w", err)
		}
	}

	if err := im.checkFlags(len(args) > 0); err != nil {
		return err
	}
	if len(args) == 0 {
		return im.importOriginal(cmd)
	}
	im.source = args[0]
	return im.importFiles(cmd, args)
}

// checkFlags rejects flags that contradict each other, and a command that has not exactly one of files and --from.
func (im *importer) checkFlags(hasFiles bool) error {
	switch {
	case im.adopt && (im.project == "" || im.dir != ""):
		return errors.New("input error: --adopt needs --project, and cannot be combined with --dir")
	case hasFiles && im.fromAddress != "":
		return errors.New("input error: import takes a file or --from, not both")
	case im.prune && (!hasFiles || im.dir != ""):
		return errors.New("input error: --prune needs a file, and cannot be combined with --dir")
	case !hasFiles && im.fromAddress == "":
		return errors.New("input error: no server to import from; specify it with --from <url>")
	}
	return nil
}

// importOriginal reads the original DGate at --from, stores its resources or writes them to --dir, and lists what it
// has skipped.
func (im *importer) importOriginal(cmd *cobra.Command) error {
	if err := im.session.CheckOutputFormat(nil); err != nil { // nil: there is no source code to print
		return err
	}
	source, err := im.readOriginal(cmd.Context())
	if err != nil {
		return fmt.Errorf("read the original: %w", err)
	}
	im.skipped = source.Unread
	applyNamespaceDefaults(source.Objects)

	switch {
	case im.dir != "":
		err = im.writeOriginal(source.Objects)
	case im.project != "":
		// The plan of a project is all or nothing, so invalid resources are left out first.
		err = im.planAndStore(cmd, im.skipInvalid(source.Objects))
	default:
		err = im.planAndStore(cmd, source.Objects)
	}
	if err != nil {
		return err
	}
	return im.reportSkipped()
}

// applyNamespaceDefaults gives the namespaces among objs JSON errors, as for any new namespace. The default namespace
// is the exception, because it always exists already.
func applyNamespaceDefaults(objs []resource.Object) {
	for _, obj := range objs {
		if ns, ok := obj.(*resource.Namespace); ok && ns.Name != resource.DefaultNamespace {
			ns.Errors = resource.ErrorsJSON
		}
	}
}

// readOriginal reads the resources of the original DGate at --from.
func (im *importer) readOriginal(ctx context.Context) (*original.Found, error) {
	header := http.Header{}
	for _, text := range im.fromHeaders {
		name, value, ok := strings.Cut(text, ":")
		if !ok || name == "" {
			return nil, errors.New("--from-header must be 'Name: value'")
		}
		header.Add(name, strings.TrimSpace(value))
	}

	options := adminclient.Options{
		Address:         im.fromAddress,
		IsOriginalDGate: true,
		FollowRedirects: im.session.Flags.Follow,
		Version:         im.session.Version.Version,
		Trace:           im.session.Tracer(),
	}
	if im.fromAuth != "" {
		var err error
		if options.User, options.Password, err = im.session.SplitOrAskPassword(im.fromAuth); err != nil {
			return nil, err
		}
	}

	client, err := adminclient.New(options)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return original.Server{Client: client, Header: header}.Read(ctx, im.session.Flags.Namespace)
}

// writeOriginal writes the resources of an original DGate to --dir. It skips secret fields, such as private keys, and
// resources whose names are not valid here, which could also not be part of a file name.
func (im *importer) writeOriginal(objs []resource.Object) error {
	var writable []resource.Object
	for _, obj := range objs {
		key := obj.Key()
		if err := resource.MustKind(key.Kind).CheckKey(key); err != nil {
			im.recordSkipped(key, err.Error())
			continue
		}

		writable = append(writable, obj)
		for _, f := range resource.SecretFields(obj) {
			if *f.Value != "" {
				im.recordSkipped(key, f.Name+" is not written to files; put it there by hand")
			}
		}
	}

	if err := im.failIfStrictAndIncomplete(); err != nil {
		return err
	}
	return im.session.writeDir(im.dir, im.projectID, writable)
}

// reportSkipped lists what was left out, and if there is anything, returns an error with [exitIncomplete]. Documents of
// one collection that were skipped for the same reason share a line.
func (im *importer) reportSkipped() error {
	if len(im.skipped) == 0 {
		return nil
	}
	fmt.Fprintln(im.session.Stderr, "not imported:")
	forFirstOfEachGroup(im.skipped, skippedGroupKey, func(skipped original.Unread, more string) {
		fmt.Fprintf(im.session.Stderr, "  %s\n", display.SafeLine(skipped.Key.String()+": "+skipped.Why+more))
	})
	return session.Exit(exitIncomplete, "")
}

// forFirstOfEachGroup calls show with the first item of each group, and a suffix that counts the others.
func forFirstOfEachGroup[T any, K comparable](items []T, groupKey func(T) K, show func(first T, more string)) {
	count := map[K]int{}
	for _, item := range items {
		count[groupKey(item)]++
	}

	for _, item := range items {
		switch n := count[groupKey(item)]; {
		case n == 1:
			show(item, "")
		case n > 1:
			show(item, fmt.Sprintf(" (and %d more)", n-1))
		}
		delete(count, groupKey(item)) // so that later items of the group are passed over
	}
}

// skippedGroupKey returns a key that is equal for the documents of a collection that are skipped for the same reason.
func skippedGroupKey(u original.Unread) original.Unread {
	if kind := resource.MustKind(u.Key.Kind); kind.Scope == resource.InCollection {
		u.Key.Name = resource.DocumentNamePrefix(kind.KeyValues(u.Key)[1]) // [1] is the collection
	}
	return u
}

// failIfStrictAndIncomplete fails if --strict is set and there are warnings or skipped resources. In that case, it also
// prints the skipped ones.
func (im *importer) failIfStrictAndIncomplete() error {
	if im.session.Flags.WarningOptions.Strict && im.reportSkipped() != nil {
		return errors.New("--strict: the import would be incomplete; nothing was stored")
	}
	return im.session.FailIfStrictWarnings()
}

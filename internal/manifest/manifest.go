package manifest

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// MaxFile is the maximum size of one resource file, in bytes.
const MaxFile = 64 << 20

// MaxExportSize is the maximum size for commands that apply resources in batches, and so can take any export.
const MaxExportSize = 4 << 30

// Stdin is the name of the standard input among files.
const Stdin = "-"

// Load is a shorthand for [Reader.Read] that returns only the resources. env is [Reader.LookupEnv].
func Load(patterns []string, env func(name string) (value string, ok bool)) (Resources, error) {
	files, err := Reader{LookupEnv: env}.Read(patterns)
	return files.Resources, err
}

// Reader reads resource files. The zero value is ready to use.
type Reader struct {
	// LookupEnv looks up the variables in {env.NAME}. One that is not set is an error. Without LookupEnv, placeholders
	// stay as they are, and resources are not validated.
	LookupEnv func(name string) (value string, ok bool)
	// EnvFaults are the variables whose lines in environment files Caddy misreads. Using one is an error if it is not
	// set, and a defect if it has the misread value.
	EnvFaults envfile.Faults
	// UnrestrictedEnvNames are the variables that any field may use. Others are allowed only in secrets, keys and
	// certificates.
	UnrestrictedEnvNames []string
	// AdviceForUnset, if set, says how to supply a variable that is neither set nor allowed. If it returns "", the
	// error says how to allow the variable.
	AdviceForUnset func(name string) string
	// AllowMissingSecrets accepts variables and files that are missing or empty in secrets, keys, tokens and
	// certificates. The resources are then good for validation only: see [Files.UnresolvedPlaceholders].
	AllowMissingSecrets bool
	// RequireCertificates exempts certificates from AllowMissingSecrets, because a plan would show their removal.
	RequireCertificates bool

	// RestoreDroppedMarks reads the condition `when: ! method('GET')` with its "!", which YAML drops. It is for a
	// caller that may have to load a resource despite its [Files.Defects], so that no guard checks the wrong requests.
	RestoreDroppedMarks bool
	// AllowSeveralProjects allows files to declare different projects: see [Files.Projects].
	AllowSeveralProjects bool
	// NameResources adds the name of the resource to its errors. Equal errors of several resources are then not merged.
	NameResources bool
	// MaxSize bounds each file, in bytes. Default: [MaxFile].
	MaxSize int64
	// Namespace is the namespace of resources that name none, and the name of a namespace that has none. Default:
	// [resource.DefaultNamespace].
	Namespace string

	// Stdin supplies the file [Stdin]. If it is nil, naming that file is an error.
	Stdin io.Reader
	// StdinFile is the file that the standard input comes from. Errors use its name, and payload files are relative to
	// it. Default: "stdin", in the working directory.
	StdinFile string

	// OnDependency is called with each file that a resource names, and with each path that a bundle depends on, also if
	// reading fails. Calls may be concurrent. Optional.
	OnDependency func(path string)
	// Bundles caches bundled modules. Optional, and not for use with OnDependency.
	Bundles *npm.Cache

	isUpload bool // see [ReadUpload]

	// See [Reader.WithPublicValues].
	publicFile   string
	publicValues map[string]string
}

// Files is the result of reading resource files.
type Files struct {
	// Project is the [resource.ProjectID] that they declare, or "" if they declare none or several.
	Project string
	// Projects has the files of each declared project. If there is any, each resource is a member of one.
	Projects map[string][]string
	// Resources are in dependency order.
	Resources Resources
	// ListedKinds are the names of the kinds that the files have a list of, even an empty one.
	ListedKinds map[string]bool

	// UnmatchedPatterns are the patterns with wildcards that match no file.
	UnmatchedPatterns []string
	// SkippedFiles are the files in directories that were skipped because they list no resources. It omits the usual
	// files of npm and TypeScript.
	SkippedFiles []string
	// UnresolvedPlaceholders are the placeholders that [Reader.AllowMissingSecrets] has accepted, sorted. Their secrets
	// and private keys are [resource.Redacted], their certificates are left out, and their keys, tokens and client CAs
	// have made-up values.
	UnresolvedPlaceholders []string
	// MayBeIncomplete is set if one of the patterns yields no resource file, as when a volume is not mounted.
	MayBeIncomplete bool
	// Warnings are about what only the files show, so a server cannot report it.
	Warnings lint.Findings
	// Defects are like Warnings, but the caller must refuse to create or change their resources; see [lint.Defect].
	Defects lint.Findings

	routesWrittenFor        *Resource // see [Files.CheckNoGuardsLost]
	movesRestrictedResource bool      // whether a moved resource restricts access
}

// Read reads the files that the glob patterns match, in the order of their names. A pattern without wildcards must name
// a file or a directory. A directory stands for its .yaml, .yml and .json files that list resources, except for hidden
// ones. The error joins one [Error] for each problem; a problem that repeats within a file is reported once.
func (r Reader) Read(patterns []string) (Files, error) {
	files, unmatched, err := expandPatterns(patterns)
	if err != nil {
		return Files{}, err
	}

	l := &loader{
		reader:           r,
		firstPlaceByKey:  map[resource.Key]string{},
		kinds:            map[string]bool{},
		nonResourceFiles: map[string]bool{},
	}
	for _, file := range files {
		l.loadFile(file)
	}

	l.bundleModules()
	projects := l.assignProjects()
	l.markRequiredNamespaces() // those that files with an edition use, but do not list
	l.dedupeSharedNamespaces()
	l.checkEditions()
	if err := errors.Join(groupErrors(l.errs, func(e *Error) string { return e.Err.Error() })...); err != nil {
		return Files{}, err
	}

	sortByDependency(l.resources)
	slices.Sort(l.placeholdersWithoutValue)

	lacksResourceFiles := func(pattern string) bool {
		found, _ := matchPattern(pattern) // expandPatterns has already returned any error
		return !slices.ContainsFunc(found, func(f inputFile) bool { return !l.nonResourceFiles[f.name] })
	}
	incomplete := slices.ContainsFunc(patterns, lacksResourceFiles)

	// Reader.Namespace may have moved resources away from the namespace that the files were written for.
	routesWrittenFor := l.warnOfSettingsLeftBehind()
	return Files{
		Project:                 soleProject(l.project.declared),
		Projects:                projects,
		Resources:               l.resources,
		ListedKinds:             l.kinds,
		UnmatchedPatterns:       unmatched,
		SkippedFiles:            l.skipped,
		UnresolvedPlaceholders:  slices.Compact(l.placeholdersWithoutValue),
		MayBeIncomplete:         incomplete,
		Warnings:                l.warnings.LimitPerRule(),
		Defects:                 l.defects,
		routesWrittenFor:        routesWrittenFor,
		movesRestrictedResource: l.moved.guarded,
	}, nil
}

// sortByDependency sorts resources into dependency order, which is the order of their kinds. The sort is stable.
func sortByDependency(resources []Resource) {
	kindRank := func(r Resource) int {
		return slices.IndexFunc(resource.AllKinds, func(k *resource.Kind) bool { return k.Name == r.Key().Kind })
	}
	slices.SortStableFunc(resources, func(a, b Resource) int { return kindRank(a) - kindRank(b) })
}

// Resource is a resource and where it was listed, as file:line.
type Resource struct {
	resource.Object
	Place string
	// File is the path that payloadFile names, or "".
	File string
	// Templates are the fields whose variables a plan must not show.
	Templates []resource.Template
	// OmitsEdition says that it is a module for which neither its entry nor its file names an edition.
	OmitsEdition bool

	itemIndex         int      // its position among the resources of its file, from 0
	undecodedFields   []byte   // the fields that need [Reader.LookupEnv], if there is none
	edition           edition  // of its file
	fromEdition       []string // the names of the fields that the edition has supplied
	requiresNamespace bool     // see [Resources.RequiredNamespaces]
}

// Resources are the listed resources, in dependency order.
type Resources []Resource

// errUploaded is the error for a reference from an uploaded file to anything outside of it.
var errUploaded = errors.New("an uploaded file cannot refer to files or environment variables; use dgate-cli apply -f")

// ReadUpload reads and validates one resource file that a client has sent. It uses neither the file system nor the
// environment: a payloadFile or a placeholder is an error. The name is only for errors.
func ReadUpload(name string, content []byte, namespace string) (Files, error) {
	return Reader{
		Stdin: bytes.NewReader(content), StdinFile: name, Namespace: namespace,
		LookupEnv: func(string) (string, bool) { return "", false }, isUpload: true,
	}.Read([]string{Stdin})
}

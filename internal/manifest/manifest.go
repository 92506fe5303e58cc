// Package manifest reads resource files: YAML or JSON with a list of resources per kind.
//
//	project: shop
//	edition: 2027
//	services:
//	  - name: users
//	    urls: [http://localhost:9000]
//	modules:
//	  - name: auth
//	    payloadFile: auth.ts
//
//	secrets:
//	  - name: api-key
//	    data: "{env.API_KEY}"
//
// Every mistake is reported with file, line and field. What the listed resources refer to, and
// whether modules compile, is not checked here but when they are stored; nor does the package know
// what is stored. [Write] is the way back.
package manifest

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// MaxFile bounds one resource file, in bytes.
const MaxFile = 64 << 20

// MaxExport is the bound for commands that apply resources in batches, and so can take any export.
const MaxExport = 4 << 30

// Stdin is the name of the standard input among files.
const Stdin = "-"

// Load is [Reader.Read] with variables from env, or as they are without it, for who only wants the
// resources.
func Load(patterns []string, env func(name string) (value string, ok bool)) (Resources, error) {
	files, err := Reader{Env: env}.Read(patterns)
	return files.Resources, err
}

// Reader reads resource files. The zero value is ready to use.
type Reader struct {
	// Env looks up the variables in {env.NAME}; one that is not set is a mistake. Without Env
	// placeholders stay as they are, and resources are not validated.
	Env func(name string) (value string, ok bool)
	// Listed are the variables that any value may have. Others are for secrets, keys and certificates.
	Listed []string
	// WithoutSecrets accepts variables and files that are missing or empty in secrets, keys, tokens and certificates.
	// The resources are then good for validation only: see [Files.Missing].
	WithoutSecrets bool
	// NeedsCertificates exempts certificates from that, because a plan would show their removal.
	NeedsCertificates bool
	// SeveralProjects allows files to declare different projects: see [Files.Projects].
	SeveralProjects bool
	// MaxSize bounds each file, in bytes. Default: [MaxFile].
	MaxSize int64
	// Namespace is that of resources that name none, and the name of a namespace that has none.
	// Default: [resource.DefaultNamespace].
	Namespace string
	// Stdin is what the file [Stdin] is. Default: that file is a mistake.
	Stdin io.Reader
	// StdinFile is where the standard input is from: the name of that file is in mistakes, and payload files are
	// relative to it. Default: "stdin", in the working directory.
	StdinFile string
	// Watch is called with each file that a resource names, and with each path that a bundle depends on, also if
	// reading fails. Calls may be concurrent. Optional.
	Watch func(path string)
	// Bundles spares bundling modules again. Optional, and not for use with Watch.
	Bundles *npm.Cache

	uploaded bool // see [ReadUpload]
}

// Files is what resource files have.
type Files struct {
	// Project is the [resource.ProjectID] that they declare, or "" if they declare none or several.
	Project string
	// Projects has the files of each declared project. If there is any, each resource is a member of one.
	Projects map[string][]string
	// Resources are in dependency order.
	Resources Resources
	// Kinds are the names of the kinds that there is a list of, even an empty one.
	Kinds map[string]bool
	// Unmatched are the patterns with wildcards that no file has.
	Unmatched []string
	// Passed are the files of directories that list no resources, but for those that npm and TypeScript have there.
	Passed []string
	// Missing are the placeholders that [Reader.WithoutSecrets] has accepted, sorted. Their secrets and private keys
	// are [resource.Redacted], their certificates are left out, and their keys and tokens have made-up values.
	Missing []string
	// Incomplete is set if one of the patterns yields no resource file, as a volume does that is not mounted.
	Incomplete bool
	// Warnings are about what only the files show, so a server cannot report it.
	Warnings lint.Findings

	origin  *Resource // see [Files.CheckGuards]
	guarded bool      // whether a moved resource restricts access
}

// Read reads the files that the glob patterns name, in the order of their names. A pattern without
// wildcards must name a file, or a directory: that stands for the files .yaml, .yml and .json in it
// that list resources, but for hidden ones. The error joins an [Error] for every mistake; equal ones
// in a file share one.
func (r Reader) Read(patterns []string) (Files, error) {
	files, unmatched, err := expandPatterns(patterns)
	if err != nil {
		return Files{}, err
	}
	l := &loader{reader: r, seen: map[resource.Key]string{}, kinds: map[string]bool{}, foreign: map[string]bool{}}
	for _, file := range files {
		l.loadFile(file)
	}
	l.bundle()
	projects := l.joinProjects()
	l.markRequirements()
	l.shareNamespaces()
	l.checkEditions()
	if err := errors.Join(groupErrors(l.errs, func(e *Error) string { return e.Err.Error() })...); err != nil {
		return Files{}, err
	}
	order := func(r Resource) int {
		return slices.IndexFunc(resource.All, func(k *resource.Kind) bool { return k.Name == r.Key().Kind })
	}
	slices.SortStableFunc(l.resources, func(a, b Resource) int { return order(a) - order(b) })
	slices.Sort(l.missing)
	incomplete := slices.ContainsFunc(patterns, func(pattern string) bool {
		found, _ := matchPattern(pattern) // expand has returned the error
		return !slices.ContainsFunc(found, func(f inputFile) bool { return !l.foreign[f.name] })
	})
	origin := l.warnOfLeftBehind()
	return Files{
		Project:    soleProject(l.project.declared),
		Projects:   projects,
		Resources:  l.resources,
		Kinds:      l.kinds,
		Unmatched:  unmatched,
		Passed:     l.skipped,
		Missing:    slices.Compact(l.missing),
		Incomplete: incomplete,
		Warnings:   l.warnings.Few(),
		origin:     origin,
		guarded:    l.moved.guarded,
	}, nil
}

// Resource is a resource and where it was listed, as file:line.
type Resource struct {
	resource.Object
	Place string
	// File is the one that payloadFile names, or "".
	File string
	// Templates are the fields whose variables a plan must not show.
	Templates []resource.Template

	itemIndex         int     // of those that its file lists, from 0
	undecoded         []byte  // the fields that need [Reader.Env], if there is none
	edition           edition // of its file
	requiresNamespace bool    // see [Resources.Required]
}

// Resources are what was listed, in dependency order.
type Resources []Resource

// errUploaded is the error for a reference from an uploaded file to anything outside of it.
var errUploaded = errors.New("an uploaded file cannot refer to files or environment variables; use dgate-cli apply -f")

// ReadUpload reads and validates one resource file that a client has sent. It uses neither the file system nor the
// environment: a payloadFile or a placeholder is an error. The name is only for errors.
func ReadUpload(name string, content []byte, namespace string) (Files, error) {
	return Reader{
		Stdin: bytes.NewReader(content), StdinFile: name, Namespace: namespace,
		Env: func(string) (string, bool) { return "", false }, uploaded: true,
	}.Read([]string{Stdin})
}

package manifest

import (
	"errors"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// AddPlacesTo adds places in the files (file and line) to an error about storing the resources, in front of each
// resource's key. Equal errors of several resources share one place.
func (rs Resources) AddPlacesTo(err error) error {
	switch resource.CodeOf(err) {
	case resource.BadRequest, resource.ValidationFailed, resource.NotFound, resource.Conflict, resource.InUse,
		resource.PreconditionFailed, resource.TooLarge:
	default: // not about the resources
		return err
	}

	byKey := map[string]Resource{}
	for _, r := range rs {
		byKey[r.Key().String()] = r
	}

	prefix, problems := resource.SplitProblems(err.Error(), func(key string) bool {
		_, listed := byKey[key]
		return listed
	})

	lines := fieldLines{}
	var errs []*Error
	for _, p := range problems {
		file, line := lines.placeOfProblem(byKey[p.Key], p.Text)
		resourceErr := &resourceError{key: p.Key, problem: p.Text + rs.missingReferenceHint(p.Key, p.Text) + p.Rest}
		errs = append(errs, &Error{File: file, Line: line, Err: resourceErr})
	}

	text := prefix
	grouped := groupErrors(errs, func(e *Error) string {
		return e.Err.(*resourceError).problem //nolint:errorlint,forcetypeassert // it was made above
	})
	for i, groupErr := range grouped {
		if i > 0 {
			text += "; "
		}
		text += groupErr.Error()
	}

	// The error about a single resource does not name its key.
	if len(rs) == 1 && len(errs) == 0 {
		file, line := lines.placeOfProblem(rs[0], text)
		single := &Error{File: file, Line: line, Err: errors.New(text)}
		text = single.Error()
		grouped = []error{single}
	}
	return &locatedError{text: text, parts: grouped, cause: err}
}

// missingReferenceHint returns the end of a message about a reference to a missing resource, which names a similar one
// in the files. It returns "" for other problems. key is that of the referring resource, as in "route default/orders".
func (rs Resources) missingReferenceHint(key, problem string) string {
	missingKind, missingName, ok := resource.ParseMissing(problem)
	if !ok {
		return ""
	}

	_, name, _ := strings.Cut(key, " ")
	namespace, _, _ := strings.Cut(name, "/")
	var names []string
	for _, r := range rs {
		if k := r.Key(); k.Kind == missingKind && k.Namespace == namespace {
			names = append(names, k.Name)
		}
	}

	if near := resource.ClosestMatch(missingName, names); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

// resourceError is a problem of one resource.
type resourceError struct{ key, problem string }

func (k *resourceError) Error() string { return k.key + ": " + k.problem }

// splitPlace splits a [Resource.Place] into its file and line.
func splitPlace(place string) (file string, line int) {
	i := strings.LastIndexByte(place, ':')
	line, err := strconv.Atoi(place[i+1:])
	if err != nil {
		return place, 0
	}
	return place[:i], line
}

// locatedError is an error whose message has been replaced with one that has places.
type locatedError struct {
	text  string
	parts []error // one error for each place
	cause error
}

func (l *locatedError) Error() string { return l.text }

func (l *locatedError) Unwrap() error { return l.cause }

// SplitErrors splits an error of [Reader.Read] or [Resources.AddPlacesTo] into the individual errors. It returns any
// other error as a list of one.
func SplitErrors(err error) []error {
	if located, ok := errors.AsType[*locatedError](err); ok && len(located.parts) > 0 {
		return located.parts
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok { //nolint:errorlint // the one of Read is not wrapped
		return joined.Unwrap()
	}
	return []error{err}
}

// Places finds places in resource files.
type Places struct {
	resources Resources
	lines     fieldLines
	byKey     map[resource.Key]Resource // filled on first use
}

// Places returns a finder for the places of errors and warnings about these resources.
func (rs Resources) Places() Places {
	return Places{resources: rs, lines: fieldLines{}, byKey: map[resource.Key]Resource{}}
}

// InCode finds the place in the code of a module that an error names. The file is "" if there is none.
func (p Places) InCode(text string) (file string, line, column int) {
	match := codePosition.FindStringSubmatch(text)
	if match == nil {
		return "", 0, 0
	}

	name := match[1] // the groups are the name, the line and the column
	for _, r := range p.resources {
		key := r.Key()
		hasName := r.File != "" && (key.Name == name || key.Name == strings.TrimSuffix(name, path.Ext(name)))
		// Modules in several namespaces can have the name, so prefer one whose key is in the text.
		if hasName && (file == "" || strings.Contains(text, resource.PrefixWithKey(key, ""))) {
			file = r.File
		}
		// The name may instead be that of a file which was bundled into the module.
		if bundled := r.findBundledSource(name, text); bundled != "" {
			file = bundled
			break
		}
	}
	if file == "" {
		return "", 0, 0
	}

	line, _ = strconv.Atoi(match[2]) // they are digits
	column, _ = strconv.Atoi(match[3])
	return file, line, column
}

// OfNamedResource finds the resource that a logged error begins with, as in "route orders has no service". The file is
// "" unless exactly one resource has that kind and name.
func (p Places) OfNamedResource(text string) (file string, line int) {
	kind, rest, _ := strings.Cut(text, " ")
	name, problem, _ := strings.Cut(rest, " ")
	name = strings.TrimSuffix(name, ":")

	named := slices.DeleteFunc(slices.Clone(p.resources), func(r Resource) bool {
		return r.Key().Kind != kind || r.Key().Name != name
	})
	if len(named) != 1 {
		return "", 0
	}
	return p.lines.placeOfProblem(named[0], problem)
}

// OfFinding finds the place that a warning is about: in the code of a module, if it says so, or else that of its field
// or resource in a file, without a column. The file is "" if there is no place.
func (p Places) OfFinding(f lint.Finding) (file string, line, column int) {
	if problem, ok := strings.CutPrefix(f.Message, "module "+f.Resource.Name+": "); ok {
		// Pass it in the form of an error, whose key distinguishes modules of different namespaces.
		asError := resource.PrefixWithKey(resource.Key(f.Resource), resource.CodeProblem("payload", problem))
		file, line, column = p.InCode(asError)
		if file != "" {
			return file, line, column
		}
	}

	if len(p.byKey) == 0 {
		for _, r := range p.resources {
			p.byKey[r.Key()] = r
		}
	}
	if r, listed := p.byKey[resource.Key(f.Resource)]; listed {
		file, line = p.lines.placeOfField(r, f.Field)
	}
	return file, line, 0
}

// WithPlace returns a warning with its place in front of the message, if that is a field or a resource in a file.
func (p Places) WithPlace(f lint.Finding) lint.Finding {
	if file, line, column := p.OfFinding(f); file != "" && column == 0 {
		f.Message = (&Error{File: file, Line: line, Err: errors.New(f.Message)}).Error()
	}
	return f
}

// codePosition matches a position in a module as the script engine writes it: name:line:column.
var codePosition = regexp.MustCompile(`(?:^|[\s(])([^\s:(]+):([0-9]+):([0-9]+)\b`)

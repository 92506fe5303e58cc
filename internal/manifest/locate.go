package manifest

import (
	"cmp"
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

	listed := rs.byKey()
	prefix, problems := problemsInFiles(err, listed)
	if len(rs) == 1 && len(problems) == 0 { // the error about a single resource does not name its key
		return rs[0].addPlaceTo(err)
	}

	lines := fieldLines{}
	errs := make([]*Error, len(problems))
	for i, p := range problems {
		// Advice and the problems of unlisted resources may follow the statement of what is wrong.
		statement, _, _ := strings.Cut(p.Text, resource.ProblemSeparator)
		text := statement + rs.missingReferenceHint(p) + p.Text[len(statement):]

		file, line := lines.placeOfProblem(listed[p.Resource], statement, p.Missing)
		errs[i] = &Error{File: file, Line: line, Err: &resourceError{key: p.Resource, problem: text}}
	}

	grouped := groupErrors(errs, func(e *Error) string {
		return e.Err.(*resourceError).problem //nolint:errorlint,forcetypeassert // it was made above
	})
	texts := make([]string, len(grouped))
	for i, groupErr := range grouped {
		texts[i] = groupErr.Error()
	}
	return &locatedError{text: prefix + strings.Join(texts, resource.ProblemSeparator), parts: grouped, cause: err}
}

func (rs Resources) byKey() map[resource.Key]Resource {
	byKey := make(map[resource.Key]Resource, len(rs))
	for _, r := range rs {
		byKey[r.Key()] = r
	}
	return byKey
}

// problemsInFiles splits the message of an error into the problems of the listed resources, and the text before the
// first of them. Any other text is appended to the problem that it follows.
func problemsInFiles(err error, listed map[resource.Key]Resource) (prefix string, inFiles []resource.Problem) {
	problems := resource.ProblemsOf(err)

	// Errors that wrap the rejection add text around it, such as the status of a response.
	prefix, suffix, found := strings.Cut(err.Error(), resource.JoinProblems(problems))
	if len(problems) == 0 || !found {
		return problemsInMessage(err.Error(), listed)
	}

	for _, p := range problems {
		_, isListed := listed[p.Resource]
		switch {
		case isListed:
			inFiles = append(inFiles, p)
		case len(inFiles) == 0:
			prefix += p.String() + resource.ProblemSeparator
		default:
			inFiles[len(inFiles)-1].Text += resource.ProblemSeparator + p.String()
		}
	}

	if len(inFiles) == 0 {
		return err.Error(), nil
	}
	inFiles[len(inFiles)-1].Text += suffix
	return prefix, inFiles
}

// addPlaceTo puts a place in front of an error that is about this resource as a whole, or about one of its fields.
func (r Resource) addPlaceTo(err error) error {
	var missing resource.Key
	switch problems := resource.ProblemsOf(err); len(problems) {
	case 0:
		missing = missingInMessage(err.Error())
	case 1:
		missing = problems[0].Missing
	}

	file, line := fieldLines{}.placeOfProblem(r, err.Error(), missing)
	located := &Error{File: file, Line: line, Err: errors.New(err.Error())}
	return &locatedError{text: located.Error(), parts: []error{located}, cause: err}
}

// missingReferenceHint returns the end of a message about a reference to a missing resource, which names a similar one
// in the files. It returns "" for other problems.
func (rs Resources) missingReferenceHint(p resource.Problem) string {
	if p.Missing.Kind == "" {
		return ""
	}

	// The key of a namespace has only a name, and its steps refer to its own modules.
	namespace := cmp.Or(p.Resource.Namespace, p.Resource.Name)
	var names []string
	for _, r := range rs {
		if k := r.Key(); k.Kind == p.Missing.Kind && k.Namespace == namespace {
			names = append(names, k.Name)
		}
	}

	if near := resource.ClosestMatch(p.Missing.Name, names); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

// resourceError is a problem of one resource.
type resourceError struct {
	key     resource.Key
	problem string
}

func (k *resourceError) Error() string { return resource.PrefixWithKey(k.key, k.problem) }

// splitPlace splits a [Resource.Place] into its file and line.
func splitPlace(place string) (file string, line int) {
	file, lineText, _ := strings.CutLast(place, ":")
	line, err := strconv.Atoi(lineText)
	if err != nil {
		return place, 0
	}
	return file, line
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
	return p.lines.placeOfProblem(named[0], problem, missingInMessage(problem))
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

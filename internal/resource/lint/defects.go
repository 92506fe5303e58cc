package lint

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A defect is a setting that can never be right, and that only its author can correct, such as a guard with an empty
// list. A resource with one is refused when it is created or changed. One that is stored already still loads, which an
// error of Validate or Provision would prevent.
//
// Defects are findings with one of these two rules, so every check that can warn can also report one. Its message must
// show the correction. Users never see the rules: package change turns a defect into an error, or drops it.
const (
	// Defect leaves a stored resource working as it is.
	Defect Rule = "defect"
	// OpenGuard is a defect in a step that admits those whom it was written to keep out. Routes that have the step
	// respond with 503.
	OpenGuard Rule = "open-guard"
)

// IsDefect reports whether the finding is a defect, and not a warning.
func (f Finding) IsDefect() bool { return f.Rule == Defect || f.Rule == OpenGuard }

// SplitDefects separates the defects from the warnings.
func (fs Findings) SplitDefects() (defects, warnings Findings) {
	for _, f := range fs {
		if f.IsDefect() {
			defects = append(defects, f)
		} else {
			warnings = append(warnings, f)
		}
	}
	return defects, warnings
}

// FindOpenGuard returns the first finding with the rule [OpenGuard].
func (fs Findings) FindOpenGuard() (_ Finding, found bool) {
	i := slices.IndexFunc(fs, func(f Finding) bool { return f.Rule == OpenGuard })
	if i < 0 {
		return Finding{}, false
	}
	return fs[i], true
}

// AsError returns a defect as an error in a field of its resource. Like other such errors, it does not name the
// resource.
func (f Finding) AsError() *resource.FieldError {
	problem := strings.TrimPrefix(f.Message, f.Resource.Kind+" "+f.Resource.Name+": ")
	if rest, beginsWithField := strings.CutPrefix(problem, f.Field+" "); beginsWithField {
		return resource.Invalid(f.Field, "", "%s", rest)
	}

	err := resource.Invalid(f.Field, "", "%s", problem)
	err.Sentence = f.Field + ": " + problem
	return err
}

package lint

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A slip is a setting that can never be right, and that only its author can correct, such as a guard with an empty
// list. A resource with one is refused when it is created or changed. One that is stored already still loads, which an
// error of Validate or Provision would prevent.
//
// Slips are findings with one of these two rules, so every check that can warn can also report one. Its message must
// show the correction. Users never see the rules: package change turns a slip into an error, or drops it.
const (
	// Slip leaves a stored resource working as it is.
	Slip Rule = "slip"
	// OpenGuard is a slip in a step that admits those whom it was written to keep out. Routes that have the step
	// respond with 503.
	OpenGuard Rule = "open-guard"
)

// IsSlip reports whether the finding is a slip, and not a warning.
func (f Finding) IsSlip() bool { return f.Rule == Slip || f.Rule == OpenGuard }

// SplitSlips separates the slips from the warnings.
func (fs Findings) SplitSlips() (slips, warnings Findings) {
	for _, f := range fs {
		if f.IsSlip() {
			slips = append(slips, f)
		} else {
			warnings = append(warnings, f)
		}
	}
	return slips, warnings
}

// FindOpenGuard returns the first finding with the rule [OpenGuard].
func (fs Findings) FindOpenGuard() (_ Finding, found bool) {
	i := slices.IndexFunc(fs, func(f Finding) bool { return f.Rule == OpenGuard })
	if i < 0 {
		return Finding{}, false
	}
	return fs[i], true
}

// AsError returns a slip as an error in a field of its resource. Like other such errors, it does not name the resource.
func (f Finding) AsError() *resource.FieldError {
	problem := strings.TrimPrefix(f.Message, f.Resource.Kind+" "+f.Resource.Name+": ")
	if rest, beginsWithField := strings.CutPrefix(problem, f.Field+" "); beginsWithField {
		return resource.Invalid(f.Field, "", "%s", rest)
	}

	err := resource.Invalid(f.Field, "", "%s", problem)
	err.Sentence = f.Field + ": " + problem
	return err
}

package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Options say whether findings fail a change, and which the user accepts.
type Options struct {
	// Strict makes each finding fail a change, unless the user accepts it.
	Strict bool
	// Ignore lists the findings that the user accepts, each in a form that [CheckIgnore] allows.
	Ignore []string
}

// wellFormedRule matches the names that rules can have.
var wellFormedRule = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// CheckIgnore returns an error unless entry is valid in [Options.Ignore]: RULE, RULE:KIND/NAME or
// RULE:KIND/NAMESPACE/NAME. The rule need not exist, so that pipelines outlive the deletion of a warning. A misspelled
// name accepts nothing.
func CheckIgnore(entry string) error {
	if strings.Contains(entry, ",") {
		return fmt.Errorf("%q is a list; name one rule at a time", entry)
	}

	name, target, hasTarget := strings.Cut(entry, ":")
	if !wellFormedRule.MatchString(name) {
		return fmt.Errorf("%q is not a rule; a warning ends with the name of its rule, such as guard-removed", name)
	}

	kindName, path, _ := strings.Cut(target, "/")
	kind, ok := resource.KindByName(kindName)
	namesResource := ok && kind.Name == kindName && path != "" // not a plural or an alias
	if hasTarget && !namesResource {
		return fmt.Errorf(
			"%q is not a resource; write it like %s:route/orders or %[2]s:route/shop/orders", target, name,
		)
	}
	return nil
}

// Accepts reports whether the user has accepted a finding. An entry that names a resource without a namespace covers
// the resources of that name in all namespaces, because messages do not show the namespace.
func (o Options) Accepts(f Finding) bool {
	return slices.ContainsFunc(o.Ignore, func(entry string) bool {
		rule, target, hasTarget := strings.Cut(entry, ":")
		if Rule(rule) != f.Rule {
			return false
		}
		return !hasTarget || target == f.Resource.String() || target == f.Resource.Kind+"/"+f.Resource.Name
	})
}

// WithoutAccepted returns the findings that the user has not accepted.
func (o Options) WithoutAccepted(findings Findings) Findings {
	return slices.DeleteFunc(slices.Clone(findings), o.Accepts)
}

// Fails reports whether a finding fails a change.
func (o Options) Fails(f Finding) bool {
	return o.Strict && !o.Accepts(f)
}

// FailingFindings returns the findings that fail a change.
func (o Options) FailingFindings(findings Findings) Findings {
	return slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool { return !o.Fails(f) })
}

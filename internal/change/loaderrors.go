package change

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The errors of resource files are read without knowing which resources have changed, and get their places in the files
// from the keys of their problems.

// nameOnlyChange makes the rejection of a single change name its resource, as that of several changes does. It returns
// other errors unchanged.
func nameOnlyChange(err error, changes []Change) error {
	if err == nil || len(changes) != 1 {
		return err
	}
	code := resource.CodeOf(err)
	if code != resource.TooLarge && !slices.Contains(stateDependentCodes, code) {
		return err
	}

	key := changes[0].TargetKey()
	problems := slices.Clone(resource.ProblemsOf(err))
	if len(problems) == 0 {
		return resource.ErrorAbout(key, err)
	}

	for i, p := range problems {
		if p.Resource == (resource.Key{}) {
			problems[i].Resource = key
		}
	}
	return withProblems(err, problems)
}

// nameReferrers adds a problem for each resource that cannot be deleted because the files still refer to it. The
// deleted resource has no place in the files any more, but the reference has.
func nameReferrers(err error, changes []Change, listed []Listed) error {
	problems := resource.ProblemsOf(err)
	if len(problems) == 0 {
		return err
	}

	isDeleted := map[resource.Key]bool{}
	for _, c := range changes {
		isDeleted[c.TargetKey()] = c.Object == nil
	}

	var added []resource.Problem
	for _, p := range problems {
		if !isDeleted[p.Resource] {
			continue
		}
		if reference, found := firstReferenceTo(p.Resource, listed); found {
			added = append(added, reference)
		}
	}

	if len(added) == 0 {
		return err
	}
	return withProblems(err, slices.Concat(problems, added))
}

// firstReferenceTo returns a problem of the first listed resource that refers to target.
func firstReferenceTo(target resource.Key, listed []Listed) (problem resource.Problem, found bool) {
	for _, l := range listed {
		for _, ref := range l.Object.References() {
			if ref.Target == target {
				text := fmt.Sprintf("%s refers to %s, which the files no longer list", ref.Field, target)
				return resource.Problem{Resource: l.Object.Key(), Text: text, Missing: target}, true
			}
		}
	}
	return resource.Problem{}, false
}

// withProblems returns an error like err, with other problems. It keeps the text that surrounds them.
func withProblems(err error, problems []resource.Problem) error {
	before := resource.JoinProblems(resource.ProblemsOf(err))
	return &resource.Error{
		Code:     resource.CodeOf(err),
		Message:  strings.Replace(err.Error(), before, resource.JoinProblems(problems), 1),
		Fields:   resource.FieldErrors(err),
		Problems: problems,
		Err:      err,
	}
}

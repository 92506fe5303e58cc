package history

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// ChangedFields returns the fields whose values a transaction has changed in one resource. For a created or deleted
// resource, these are the fields that differ from an empty one. known is false if the history no longer has both
// versions.
func ChangedFields(
	r *state.Reader, rev state.Revision, compare resource.Comparer,
) (diffs []resource.Difference, known bool, err error) {
	before, ok, err := decodeVersion(r, rev.Key, rev.Before)
	if !ok || err != nil {
		return nil, false, err
	}
	after, ok, err := decodeVersion(r, rev.Key, rev.After)
	if !ok || err != nil {
		return nil, false, err
	}

	if diffs, err = compare(before, after); err != nil {
		return nil, false, err
	}
	for i := range diffs {
		// The values of the empty stand-in for a missing resource are not real ones.
		if !rev.Before.Exists() {
			diffs[i].Old = nil
		}
		if !rev.After.Exists() {
			diffs[i].New = nil
		}
	}
	return diffs, true, nil
}

// Project returns the project of a resource after a transaction, or before its deletion, if the history still knows.
func Project(r *state.Reader, rev state.Revision) (string, error) {
	rec, _, err := r.Content(rev.Key, cmp.Or(rev.After, rev.Before))
	return resource.ProjectOf(rec.Data), err
}

// decodeVersion decodes a resource as it was with a given content. It returns an empty object if the resource did not
// exist, and false if the history no longer has the content.
func decodeVersion(r *state.Reader, key resource.Key, content state.Content) (resource.Object, bool, error) {
	if !content.Exists() {
		obj := resource.MustKind(key.Kind).New()
		obj.SetKey(key)
		return obj, true, nil
	}

	rec, known, err := r.Content(key, content)
	if !known || err != nil {
		return nil, false, err
	}
	obj, err := rec.Object()
	return obj, true, err
}

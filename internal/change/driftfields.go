package change

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// fieldValues maps each field of a resource to its JSON, or for a secret field to its plaintext.
type fieldValues map[string]string

// driftVersions holds the versions of a [drift] in a form that can be compared field by field. A drift is a series of
// manual changes to a resource since its last deployment from resource files.
type driftVersions struct {
	next, current fieldValues
	earlier       []fieldValues // newest first
	restored      bool          // current comes from a revert or a rollback
}

// decodeVersions decodes the versions of a resource that has been changed by hand: the stored one, those that the
// manual changes have replaced, and the next one, which the deployment would store. A secret field counts as unchanged
// if the deployment keeps its stored value, or if there is no sealer to decrypt that value.
func (d *drift) decodeVersions(sealer Sealer) (v driftVersions, err error) {
	v.restored = d.lastEdit.Reverts != 0 || d.lastEdit.Rollback // Reverts is the index of the undone change, or 0
	if v.current, err = decryptedFieldValues(d.current, sealer); err != nil {
		return v, err
	}
	if v.next, err = fieldValuesOf(d.next); err != nil {
		return v, err
	}

	for _, f := range resource.SecretFields(d.next) {
		if sealer == nil || *f.Value == resource.Redacted {
			v.next[f.Name] = v.current[f.Name]
		}
	}

	for _, rec := range d.earlier {
		values, err := decryptedFieldValues(rec, sealer)
		if err != nil {
			return v, err
		}
		v.earlier = append(v.earlier, values)
	}
	return v, nil
}

func fieldValuesOf(obj resource.Object) (fieldValues, error) {
	values := fieldValues{}
	for _, f := range resource.MustKind(obj.Key().Kind).Fields {
		data, err := resource.MarshalUnescaped(f.Value(obj))
		if err != nil {
			return nil, err
		}
		values[f.Name] = string(data)
	}

	for _, f := range resource.SecretFields(obj) {
		values[f.Name] = *f.Value
	}
	return values, nil
}

// decryptedFieldValues decodes a record and decrypts its secret fields. A value that cannot be decrypted keeps its
// ciphertext, and so equals no plaintext. The result is nil for a record without data.
func decryptedFieldValues(rec state.Record, sealer Sealer) (fieldValues, error) {
	if rec.Data == nil {
		return nil, nil
	}
	obj, err := rec.Object()
	if err != nil {
		return nil, err
	}

	for _, f := range resource.SecretFields(obj) {
		if *f.Value == "" || sealer == nil {
			continue
		}
		if plain, err := sealer.Open(rec.Key, f.Name, *f.Value); err == nil {
			*f.Value = plain
		}
	}
	return fieldValuesOf(obj)
}

// restoresOldValue reports whether the deployment gives a field a value that a manual change has replaced.
func (v driftVersions) restoresOldValue(field string) bool {
	return slices.ContainsFunc(v.earlier, func(old fieldValues) bool { return old[field] == v.next[field] })
}

func isCredentialValue(f resource.Field) bool { return f.Secret || f.Name == "hash" }

// hasNewCredentialValue reports whether the deployment gives a credential a value that it has not had.
func (v driftVersions) hasNewCredentialValue(kind *resource.Kind) bool {
	return slices.ContainsFunc(kind.Fields, func(f resource.Field) bool {
		return isCredentialValue(f) && v.next[f.Name] != v.current[f.Name] && !v.restoresOldValue(f.Name)
	})
}

// undoneFields returns the fields in which the deployment undoes manual changes.
func (v driftVersions) undoneFields(kind *resource.Kind) (fields []string) {
	if len(v.earlier) == 0 {
		return nil
	}

	deployed := v.earlier[len(v.earlier)-1] // the version before the first manual change
	rotatesCredential := v.hasNewCredentialValue(kind)
	for _, f := range kind.Fields {
		changesWithRotation := isCredentialValue(f) || f.Name == "expiresAt"
		if v.next[f.Name] == v.current[f.Name] || (rotatesCredential && changesWithRotation) {
			continue
		}

		// Normally, the files may replace a manually changed value with a third one without a warning. But if code
		// (type "bytes") was edited by hand, rather than restored by a revert or rollback, the new code may lack the
		// manual fix.
		allowThirdValue := f.Type != "bytes" || v.restored
		if v.restoresOldValue(f.Name) ||
			!keepsEdit(deployed[f.Name], v.current[f.Name], v.next[f.Name], allowThirdValue) {
			fields = append(fields, f.Name)
		}
	}
	return fields
}

// keepsEdit reports whether the JSON value next has all that an edit from before to after has added, and nothing that
// the edit has removed. This lets the files copy a manually added step into a list, and change another step at the same
// time.
//
// With allowThirdValue, next may also differ from both before and after at a path that has exactly one scalar in all
// three. The files then change that value on purpose, often after a deployment that copied the edit and therefore left
// no history.
func keepsEdit(before, after, next string, allowThirdValue bool) bool {
	beforeLeaves := leavesOf(before)
	afterLeaves := leavesOf(after)
	nextLeaves := leavesOf(next)

	// Whatever the edit has added must still be there.
	for l, count := range afterLeaves.counts {
		isSingleValue := beforeLeaves.scalars[l.path] == 1 && afterLeaves.scalars[l.path] == 1 &&
			nextLeaves.scalars[l.path] == 1
		replaced := allowThirdValue && isSingleValue
		if count > beforeLeaves.counts[l] && nextLeaves.counts[l] < count && !replaced {
			return false
		}
	}

	// Whatever the edit has removed must not come back.
	for l, count := range beforeLeaves.counts {
		if count > afterLeaves.counts[l] && nextLeaves.counts[l] > afterLeaves.counts[l] {
			return false
		}
	}
	return true
}

// leaf is a scalar in a JSON value or, without a value, the name of a member. Its path omits the positions in lists.
type leaf struct{ path, value string }

// leaves counts the leaves of a JSON value.
type leaves struct {
	counts  map[leaf]int
	scalars map[string]int // the number of scalars at each path
}

// leavesOf counts the scalars and member names in a JSON value, at any depth. It ignores nulls.
func leavesOf(value string) leaves {
	all := leaves{counts: map[leaf]int{}, scalars: map[string]int{}}
	all.add("", gjson.Parse(value))
	return all
}

// add counts the leaves of value, which is at path.
func (l leaves) add(path string, value gjson.Result) {
	if value.Type == gjson.Null {
		return
	}
	if value.Type != gjson.JSON { // a scalar, and no object or array
		l.counts[leaf{path: path, value: value.Raw}]++
		l.scalars[path]++
		return
	}

	for name, item := range value.ForEach {
		if value.IsObject() {
			l.counts[leaf{path: path + name.Raw}]++
		}
		l.add(path+name.Raw, item)
	}
}

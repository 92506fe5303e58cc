package resource

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// LevelOf returns the feature level that every node needs before an encoded resource of this kind can be stored, or 0
// if it needs none. A node of the previous release would ignore what it does not know. The result is the highest level
// among the kind, the fields that are set, and the steps in `use`.
func (k *Kind) LevelOf(data []byte) int {
	if !k.mayUseNewFeatures(data) { // most resources need no decoding
		return k.Level
	}
	obj, err := DecodeStored(k, data)
	if err != nil {
		return k.Level // the store rejects it with a better error than a missing level
	}
	return max(k.Level, k.levelOfFields(obj), levelOfSteps(obj))
}

// mayUseNewFeatures reports whether an encoded resource may have steps, or a field that needs a feature level. Such a
// field is omitted from the JSON when it is unset.
func (k *Kind) mayUseNewFeatures(data []byte) bool {
	return slices.ContainsFunc(k.Fields, func(f Field) bool {
		return (f.Level > 0 || f.Name == "use") && bytes.Contains(data, []byte(`"`+f.Name+`"`))
	})
}

// levelOfFields returns the highest feature level among the fields of a resource that are set.
func (k *Kind) levelOfFields(obj Object) (level int) {
	fields := reflect.ValueOf(obj).Elem()
	for _, f := range k.Fields {
		if f.Level > level && !fields.FieldByIndex(f.index).IsZero() {
			level = f.Level
		}
	}
	return level
}

// levelOfSteps returns the highest feature level among the policies of a resource, with their options.
func levelOfSteps(obj Object) (level int) {
	if holder, ok := obj.(PolicyHolder); ok {
		for _, step := range ListedSteps(holder) {
			level = max(level, policyinfo.TraitsOf(step.Policy, step.Options).Level)
		}
	}
	return level
}

package openapi

import (
	"encoding/json"
	"slices"
)

// step is an element of a use list.
type step = map[string]json.RawMessage

var authenticators = []string{"key-auth", "jwt", "auth", "oidc"}

func stepsOf(use json.RawMessage) (steps []step) {
	_ = json.Unmarshal(use, &steps) // it is valid or empty
	return steps
}

func optionsOf(data json.RawMessage) (options step) {
	_ = json.Unmarshal(data, &options) // other values have no members
	return options
}

// indexOfPolicy returns the index of the first step with one of the policies, or -1.
func indexOfPolicy(steps []step, policies ...string) int {
	return slices.IndexFunc(steps, func(s step) bool {
		return slices.ContainsFunc(policies, func(name string) bool { return s[name] != nil })
	})
}

// isImportedGuardKind reports whether a step is of a kind that an import writes for access: authentication, or a
// response with 501.
func isImportedGuardKind(s step) bool {
	return indexOfPolicy([]step{s}, authenticators...) == 0 || isDirective(closedBySchemeDirective)(s) ||
		isDirective(closedByKongDirective)(s)
}

// guardsOf returns the steps of the kinds that an import writes for access.
func guardsOf(use json.RawMessage) (guards []step) {
	for _, s := range stepsOf(use) {
		delete(s, "guard") // ignore whether the step is declared as a guard
		if isImportedGuardKind(s) {
			guards = append(guards, s)
		}
	}
	return guards
}

// withoutValidateStep returns a use list without its validate step, or nil if it has no other.
func withoutValidateStep(use json.RawMessage) json.RawMessage {
	steps := slices.DeleteFunc(stepsOf(use), func(s step) bool { return s["validate"] != nil })
	if len(steps) == 0 {
		return nil
	}
	return encode(steps)
}

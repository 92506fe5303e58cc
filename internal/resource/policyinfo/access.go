package policyinfo

import (
	"encoding/json"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
)

// Access says how the options of a guard affect whom it admits. A change to an option that is not listed
// counts as admitting more clients.
type Access struct {
	// Allow names lists of which a client must match one entry, and objects of such lists. An empty list allows all.
	Allow []string
	// Deny names lists of which a client must match no entry.
	Deny []string
	// Neutral names options that do not affect who is admitted.
	Neutral []string

	valuesIfEmpty map[string][]any // the values of allow lists while they are empty; see [WithDefault]

	wildcardOption, wildcard string // see [WithWildcard]

	timeLimits []string // see [WithTimeLimits]
}

// WithTimeLimits returns a copy of a in which the named options are durations that admit more clients only if they are
// extended or removed.
func WithTimeLimits(a Access, names ...string) Access {
	a.timeLimits = names
	return a
}

// WithDefault returns a copy of a in which the list name allows only the given values while it is empty. If a already
// has a default for that list, it is kept.
func WithDefault(a Access, name string, values ...any) Access {
	implied := map[string][]any{name: values}
	maps.Copy(implied, a.valuesIfEmpty)
	a.valuesIfEmpty = implied
	return a
}

// WithWildcard returns a copy of a in which the allow list name allows all if value is its only entry.
func WithWildcard(a Access, name, value string) Access {
	a.wildcardOption = name
	a.wildcard = value
	return a
}

// isWildcard reports whether the allow list name has a value that allows all.
func (a Access) isWildcard(name string, value any) bool {
	return name == a.wildcardOption && reflect.DeepEqual(asList(value), []any{a.wildcard})
}

// admitsNoMore reports whether the allow list name admits no more clients after a change than before.
func (a Access) admitsNoMore(name string, before, after any) bool {
	if a.isWildcard(name, before) {
		return true
	}

	implied, ok := a.valuesIfEmpty[name]
	if a.isWildcard(name, after) {
		return !ok && len(asList(before)) == 0
	}
	if !ok {
		return allowsNoMore(before, after)
	}

	effective := func(value any) []any {
		if list := asList(value); len(list) > 0 {
			return list
		}
		return implied
	}
	return containsAll(effective(before), effective(after))
}

// Loosened returns the names of the options whose change may admit more clients. Options that are not an
// object are compared as a whole, under the name "options".
func (a Access) Loosened(before, after string) (names []string) {
	if before == after {
		return nil
	}

	oldOptions := decodeOptions(before)
	newOptions := decodeOptions(after)
	if oldOptions == nil || newOptions == nil {
		return []string{"options"}
	}

	merged := maps.Clone(oldOptions)
	maps.Copy(merged, newOptions)
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		if !a.isHarmlessChange(name, oldOptions[name], newOptions[name]) {
			names = append(names, name)
		}
	}
	return names
}

// isHarmlessChange reports whether the option name admits no more clients with its new value: it is neutral or
// unchanged, a time limit that still holds, an allow list that has not grown, or a deny list that has not
// shrunk.
func (a Access) isHarmlessChange(name string, before, after any) bool {
	if slices.Contains(a.Neutral, name) || reflect.DeepEqual(before, after) {
		return true
	}
	if slices.Contains(a.timeLimits, name) {
		return before == nil || isNoLonger(before, after)
	}
	if slices.Contains(a.Allow, name) && a.admitsNoMore(name, before, after) {
		return true
	}
	return slices.Contains(a.Deny, name) && containsAll(asList(after), asList(before))
}

// isNoLonger reports whether the duration after is a limit, and at most the duration before.
func isNoLonger(before, after any) bool {
	oldText, _ := before.(string)
	newText, _ := after.(string)
	oldLimit, oldErr := duration.Parse(oldText)
	newLimit, newErr := duration.Parse(newText)
	return oldErr == nil && newErr == nil && newLimit > 0 && newLimit <= oldLimit
}

// decodeOptions decodes a JSON object. It returns an empty map for "", and nil for anything that is not an object.
func decodeOptions(data string) (options map[string]any) {
	if data == "" {
		return map[string]any{}
	}
	dec := json.NewDecoder(strings.NewReader(data))
	dec.UseNumber() // 64-bit IDs must stay distinct
	if dec.Decode(&options) != nil {
		return nil
	}
	return options
}

// allowsNoMore reports whether the value after of an allow option admits no more clients than the value before. The
// values are lists, of which an empty one allows all, or objects of such lists.
func allowsNoMore(before, after any) bool {
	if required, ok := before.(map[string]any); ok {
		current, _ := after.(map[string]any)
		for name, values := range required {
			if !allowsNoMore(values, current[name]) {
				return false
			}
		}
		return true
	}

	oldList := asList(before)
	newList := asList(after)
	return len(oldList) == 0 || (len(newList) > 0 && containsAll(oldList, newList))
}

// asList treats a single value as a list of one, and nil as an empty list.
func asList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

// containsAll reports whether each entry of inner is in outer, or is an address or a range within a range of outer.
func containsAll(outer, inner []any) bool {
	inOuter := make(map[any]bool, len(outer))
	for _, entry := range outer {
		inOuter[entryKey(entry)] = true
	}

	isUncovered := func(entry any) bool {
		key := entryKey(entry)
		if prefix, ok := key.(netip.Prefix); ok {
			// Look up each wider range that contains this one.
			for bits := range prefix.Bits() {
				if inOuter[netip.PrefixFrom(prefix.Addr(), bits).Masked()] {
					return false
				}
			}
		}
		return !inOuter[key]
	}
	return !slices.ContainsFunc(inner, isUncovered)
}

// entryKey returns a map key for an entry of a list: a [netip.Prefix] for an address or a range, and otherwise its
// JSON.
func entryKey(entry any) any {
	text, _ := entry.(string)
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return prefix.Masked()
	}
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	data, _ := json.Marshal(entry) // it was decoded from JSON
	return string(data)
}

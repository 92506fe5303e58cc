package resource

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lib/memoize"
)

// Limits of the field split.
const (
	maxSplitEntries = 32
	maxWeight       = 1_000_000
)

// Share is an entry of a route's split. As a [PolicyHolder], it has only the steps of that entry, which run between
// those of the route and those of the service.
type Share struct {
	// Route is a copy of the route that names the entry's service.
	*Route
	Index, Weight int
	// Percent is the percentage of the route's requests that the entry gets.
	Percent float64

	use json.RawMessage
}

// Steps implements [PolicyHolder].
func (s *Share) Steps() []Step { return stepsOf(s.use) }

type splitEntry struct {
	Service string          `json:"service"`
	Weight  int             `json:"weight"`
	Use     json.RawMessage `json:"use"`
}

var parsedSplits memoize.Table[[]splitEntry] //nolint:gochecknoglobals // the cache of a pure function

// splitEntries returns the entries of the field split. Do not modify them.
func (r *Route) splitEntries() []splitEntry {
	if r.Split == nil {
		return nil
	}
	return parsedSplits.Get(r.Split, func() (entries []splitEntry) {
		_ = json.Unmarshal(r.Split, &entries) // Validate reports errors
		return entries
	})
}

// Shares returns the entries of the field split, or nil.
func (r *Route) Shares() (shares []*Share) {
	total := 0
	for i, entry := range r.splitEntries() {
		route := *r
		route.Service = entry.Service
		total += entry.Weight
		shares = append(shares, &Share{Route: &route, Index: i, Weight: entry.Weight, use: entry.Use})
	}

	for _, share := range shares {
		share.Percent = 100 * float64(share.Weight) / float64(total)
	}
	return shares
}

// HasUpstream reports whether the route has a service, or a split among services.
func (r *Route) HasUpstream() bool { return r.Service != "" || r.Split != nil }

// HasService reports whether selected returns true for the name of the route's service, or of one in its split.
func (r *Route) HasService(selected func(name string) bool) bool {
	if r.Service != "" {
		return selected(r.Service)
	}
	return slices.ContainsFunc(r.splitEntries(), func(entry splitEntry) bool { return selected(entry.Service) })
}

func (r *Route) splitReferences() (refs []Reference) {
	for i, entry := range r.splitEntries() {
		if entry.Service != "" {
			target := Key{Kind: "service", Namespace: r.Namespace, Name: entry.Service}
			refs = append(refs, Reference{Field: indexPath("split", i) + ".service", Target: target})
		}
	}
	return refs
}

func splitShape() shape {
	// The shape accepts any steps, because [splitEntry.check] validates them from their JSON.
	steps := shape{
		schema: jsonSchema{"type": "array", "items": jsonSchema{"type": "object", "additionalProperties": true}},
		check:  func(string, any) []error { return nil },
	}
	anyName := stringShape(func(string) string { return "" })
	return listShape(
		objectShape(map[string]shape{"service": anyName, "weight": intRangeShape(0, maxWeight), "use": steps}),
	)
}

// normalizeSplit validates the field split, and brings its JSON into canonical form. An empty list is the same as none.
func (r *Route) normalizeSplit() []error {
	if errs := normalizeOptionalJSON("split", &r.Split, MaxUseSize); errs != nil || r.Split == nil {
		return errs
	}

	var decoded []any
	decoder := json.NewDecoder(bytes.NewReader(r.Split))
	decoder.UseNumber()
	if decoder.Decode(&decoded) != nil {
		return errorListAt(
			"split", `must be a list such as [{"service": "a", "weight": 9}, {"service": "b", "weight": 1}]`,
		)
	}

	switch {
	case len(decoded) == 0:
		r.Split = nil
		return nil
	case len(decoded) > maxSplitEntries:
		return errorListAt("split", "must not have more than %d entries", maxSplitEntries)
	case r.Service != "":
		return errorListAt("split", "cannot be combined with service: remove that, and list %s in split", r.Service)
	}

	if errs := splitShape().check("split", decoded); errs != nil {
		return errs
	}
	return r.checkSplitEntries(decoded)
}

// checkSplitEntries validates the weights, services and steps of the split. decoded is its JSON, which must have the
// right shape.
func (r *Route) checkSplitEntries(decoded []any) (errs []error) {
	totalWeight := 0
	for i, entry := range r.splitEntries() {
		entryPath := indexPath("split", i)
		totalWeight += entry.Weight
		if decoded[i].(map[string]any)["weight"] == nil { // a missing weight and 0 differ only in the JSON
			errs = append(errs, errorListAt(entryPath+".weight", "is required")...)
		}
		errs = append(errs, entry.check(entryPath)...)
	}
	if errs == nil && totalWeight == 0 {
		return errorListAt("split", "needs a weight above 0")
	}
	return errs
}

// check validates the steps and the service of the entry. at is the entry's path, such as "split[0]".
func (e splitEntry) check(at string) (errs []error) {
	var steps []Step
	if e.Use != nil {
		steps, errs = parseSteps(at+".use", e.Use)
	}
	if i := slices.IndexFunc(steps, func(s Step) bool { return s.Origin }); i >= 0 {
		errs = append(errs, errorListAt(indexPath(at+".use", i)+".origin", "is only for the route's own use")...)
	}

	if e.Service == "" && len(steps) == 0 {
		return append(errs, errorListAt(at+".service", "is required, unless a step in the entry's use responds")...)
	}
	if err := checkName(at+".service", e.Service); err != nil && e.Service != "" {
		errs = append(errs, err)
	}
	return errs
}

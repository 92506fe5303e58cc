package cache

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// draftHeader is the response header that the steps after the cache write to. As without a cache, it starts with the
// headers of earlier steps.
type draftHeader struct {
	http.Header
	earlier http.Header // the headers that earlier steps have set
	initial http.Header // the slices with which Header began, to detect replacements
}

// spareValues is how many values a draft's header field can gain without moving to another array.
const spareValues = 8

// newDraftHeader returns a draft that starts as a copy of earlier, the response headers of the steps before the cache.
func newDraftHeader(earlier http.Header) draftHeader {
	initial := make(http.Header, len(earlier))
	for name, values := range earlier {
		initial[name] = append(make([]string, 0, len(values)+spareValues), values...)
	}
	return draftHeader{Header: maps.Clone(initial), earlier: maps.Clone(earlier), initial: initial}
}

// editsSinceCache returns what the later steps and the upstream have done to the draft.
func (d draftHeader) editsSinceCache() headerEdits {
	e := headerEdits{header: maps.Clone(d.Header)}
	for _, name := range slices.Sorted(maps.Keys(d.earlier)) {
		field := earlierField{name: name, removed: !d.keepsEarlierValues(name)}
		switch current := d.Header[name]; {
		case field.removed && len(current) > 0:
			field.replaced = slices.Clone(d.earlier[name])
		case field.removed: // deleted, so there are no values to record
		case len(current) == len(d.earlier[name]): // unchanged
			delete(e.header, name)
		default: // appended to
			e.header[name] = current[len(d.earlier[name]):]
		}
		e.earlier = append(e.earlier, field)
	}
	return e
}

// keepsEarlierValues reports whether a header still begins with the values of earlier steps.
func (d draftHeader) keepsEarlierValues(name string) bool {
	before := d.earlier[name]
	after, present := d.Header[name]
	if !present || len(after) < len(before) || !slices.Equal(after[:len(before)], before) {
		return false
	}

	switch name {
	case "Cache-Control", "Cdn-Cache-Control", "Expires", "Vary", "Content-Type":
		// These restrict storing, so they count as replaced even if a later step has set the value that they already
		// had. Only the identity of the array shows that.
		return len(before) == 0 || &after[0] == &d.initial[name][0]
	}
	return true
}

// trailers returns the trailers that were not announced in the Trailer header, or nil.
func (d draftHeader) trailers() (found http.Header) {
	for name, values := range d.Header {
		if strings.HasPrefix(name, http.TrailerPrefix) {
			if found == nil {
				found = http.Header{}
			}
			found[name] = values
		}
	}
	return found
}

// headerEdits are the changes that the steps after the cache made to a response header. The values of earlier steps,
// such as a session cookie, belong to one request and are never replayed.
type headerEdits struct {
	earlier    []earlierField // sorted by name
	header     http.Header    // the added values
	valueCount int            // the number of values in header
}

// earlierField is a header that an earlier step had set.
type earlierField struct {
	name     string
	removed  bool     // whether it was deleted or replaced
	replaced []string // its values if it was replaced, because the new ones may be derived from them
}

func (f earlierField) equal(other earlierField) bool {
	return f.name == other.name && slices.Equal(f.replaced, other.replaced)
}

// withHeader returns a copy of e whose added values are those of header.
func (e headerEdits) withHeader(header http.Header) headerEdits {
	e.header = header
	e.valueCount = 0
	for _, values := range header {
		e.valueCount += len(values)
	}
	return e
}

// appliesAfter reports whether the edits are valid for a response to which earlier steps have given these headers. The
// headers must be those that the edits were recorded with: it is unknown whether later steps would keep any other.
func (e *headerEdits) appliesAfter(earlier http.Header) bool {
	if len(earlier) != len(e.earlier) {
		return false
	}
	for _, f := range e.earlier {
		if values, ok := earlier[f.name]; !ok || (f.replaced != nil && !slices.Equal(values, f.replaced)) {
			return false
		}
	}
	return true
}

// applyTo repeats the edits on header, which has the headers of earlier steps. It returns a slice of spare empty
// strings, which the caller can use for its own header values. That slice shares one allocation with the applied
// values.
func (e *headerEdits) applyTo(header http.Header, spare int) []string {
	for _, f := range e.earlier {
		if f.removed {
			delete(header, f.name)
		}
	}

	hasEarlierHeaders := len(header) > 0
	allValues := make([]string, spare, spare+e.valueCount) // a copy, because handlers may change what they are given
	for name, values := range e.header {
		from := len(allValues)
		allValues = append(allValues, values...)
		copied := slices.Clip(allValues[from:]) // an append must not overwrite the next header's values
		if hasEarlierHeaders {
			appendValues(header, name, copied)
		} else {
			header[name] = copied // saves the lookup in appendValues
		}
	}
	return allValues[:spare:spare]
}

// appendValues adds values to the header field name. If the field has no values yet, it takes over the slice.
func appendValues(h http.Header, name string, values []string) {
	if before := h[name]; len(before) > 0 {
		values = slices.Concat(before, values)
	}
	h[name] = values
}

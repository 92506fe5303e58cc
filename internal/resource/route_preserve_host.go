package resource

import (
	"slices"
)

// PreserveHostMarker names the JSON member that says that a route sets preserveHost, instead of inheriting it.
//
// Up to release 0.4.0, a route without the field has "preserveHost": false in the store, in responses, and in the
// requests of dgate-cli apply. These forms are kept, so a false in them counts only together with the marker. What a
// user writes needs no marker; it is recognized by its lack of a version.
const PreserveHostMarker = "preserveHostSet"

// markedRoute is the JSON of a route together with [PreserveHostMarker].
type markedRoute struct {
	*Route
	Set bool `json:"preserveHostSet,omitempty"`
}

// toResponse returns the JSON form of the route for a response. It marks true as well as false, so that a client can
// change the value to false and send the route back.
func (r *Route) toResponse() any { return markedRoute{Route: r, Set: r.PreserveHost != ToggleUnset} }

// fromResponse corrects a route that was decoded from the members of a response: false without the marker means unset.
func (r *Route) fromResponse(members []member) {
	isMarker := func(m member) bool { return m.name == PreserveHostMarker && string(m.value) == "true" }
	if r.PreserveHost == ToggleOff && !slices.ContainsFunc(members, isMarker) {
		r.PreserveHost = ToggleUnset
	}
}

// toRequest returns the route as a user writes it, which is without the marker.
func (r *Route) toRequest() any {
	return struct {
		*Route
		PreserveHost Toggle `json:"preserveHost,omitzero"`
	}{r, r.PreserveHost}
}

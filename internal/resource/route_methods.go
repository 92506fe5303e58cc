package resource

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidwall/gjson"
	"golang.org/x/net/http/httpguts"
)

// MaxMethods is how many methods one route may name.
const MaxMethods = 64

// maxMethodLength bounds a method, in bytes.
const maxMethodLength = 64

// Methods are the usual HTTP methods. Routes may name others, too.
var Methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE"}

// checkMethods validates the route's methods. The Sentence of an error replaces its usual message, for clients that
// expect this exact text.
func (r *Route) checkMethods() []error {
	if len(r.Methods) == 0 {
		return []error{&FieldError{
			Field:    "methods",
			Problem:  "must not be empty; omit the field for all methods",
			Sentence: "route must have at least one method",
		}}
	}
	if r.AnyMethod() {
		return nil
	}
	if slices.Contains(r.Methods, "*") {
		return []error{&FieldError{
			Field:    "methods",
			Problem:  "must not combine * with other methods",
			Sentence: "route methods cannot have other methods with *",
		}}
	}

	var errs []error
	if len(r.Methods) > MaxMethods {
		errs = append(errs, Invalid("methods", "", "must not be more than %d", MaxMethods))
	}
	for i, m := range r.Methods {
		if !isValidMethod(m) {
			e := Invalid(indexPath("methods", i), m, "must be a method such as GET or PROPFIND, or *")
			e.Sentence = "unsupported method: " + e.Value
			errs = append(errs, e)
		}
	}
	return errs
}

// isValidMethod reports whether s can be an HTTP method, which is a token as RFC 9110 defines it.
func isValidMethod(s string) bool {
	return len(s) <= maxMethodLength && httpguts.ValidHeaderFieldName(s)
}

// AnyMethod reports whether the route matches every method.
func (r *Route) AnyMethod() bool {
	return (len(r.Methods) == 1 && r.Methods[0] == "*") || r.Methods == nil
}

// MatchesMethod reports whether the route matches a method.
func (r *Route) MatchesMethod(method string) bool {
	return r.AnyMethod() || slices.Contains(r.Methods, method)
}

// storedRoute is the stored form of a route that names methods besides the usual [Methods]. Earlier releases stop
// updating a whole namespace when they read such a method, and the nodes of a cluster are upgraded one by one. So
// methods has only those that they know, and allMethods, which they ignore, has the full list.
type storedRoute struct {
	markedRoute
	Methods    []string `json:"methods"`
	AllMethods []string `json:"allMethods"`
}

// toStored implements [storageConverter].
func (r *Route) toStored() any {
	usualMethods := []string{}
	for _, m := range r.Methods {
		if m == "*" || slices.Contains(Methods, m) {
			usualMethods = append(usualMethods, m)
		}
	}

	// Only an explicit preserveHost: false needs a marker (the member [PreserveHostMarker]), to differ from no value.
	// So a route with true keeps the bytes that earlier releases stored.
	marked := markedRoute{Route: r, Set: r.PreserveHost == ToggleOff}
	if len(usualMethods) == len(r.Methods) {
		return marked
	}
	return storedRoute{markedRoute: marked, Methods: usualMethods, AllMethods: r.Methods}
}

// fromStored implements [storageConverter].
func (r *Route) fromStored(data []byte) error {
	// Without the marker, a stored false means that the field is not set.
	if r.PreserveHost == ToggleOff && !gjson.GetBytes(data, PreserveHostMarker).Bool() {
		r.PreserveHost = ToggleUnset
	}

	if !bytes.Contains(data, []byte(`"allMethods"`)) {
		return nil
	}
	var stored struct {
		AllMethods []string `json:"allMethods"`
	}
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	if stored.AllMethods != nil {
		r.Methods = stored.AllMethods
	}
	return nil
}

var _ storageConverter = (*Route)(nil)

package resource

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// maxDepth is how deeply JSON input may be nested.
const maxDepth = 64

// The limits for numbers in schemas and documents. They exceed any number that JavaScript can hold, and keep exact
// arithmetic cheap.
const (
	maxNumberLength   = 1000 // characters
	maxExponentDigits = 3    // digits
)

// checkWellFormed returns a bad_request error unless a request body is one JSON value.
func checkWellFormed(data []byte) error {
	badRequest := func(format string, args ...any) error {
		return Errorf(BadRequest, "error unmarshalling body: "+format, args...)
	}

	var value json.RawMessage
	switch {
	case !utf8.Valid(data):
		return badRequest("it is not valid UTF-8")
	case depthExceeds(data, maxDepth-1):
		return badRequest("it is nested deeper than %d", maxDepth-1)
	case len(bytes.TrimSpace(data)) == 0:
		return badRequest("it is empty; JSON is expected")
	}
	if err := json.Unmarshal(data, &value); err != nil {
		return badRequest("%s", err)
	}
	return nil
}

// normalizeJSON validates the JSON of a field, and returns it in the form of [canonicalJSON]. limit is its maximum size
// in that form.
func normalizeJSON(field string, data json.RawMessage, limit int) (json.RawMessage, error) {
	switch {
	case !utf8.Valid(data):
		return nil, Invalid(field, "", "must be valid UTF-8")
	case depthExceeds(data, maxDepth-1): // the resource's own object adds one level
		return nil, Invalid(field, "", "must not be nested deeper than %d", maxDepth-1)
	}
	if err := json.Unmarshal(data, new(json.RawMessage)); err != nil {
		return nil, Invalid(field, "", "must be JSON: %s", err)
	}

	data = canonicalJSON(data)
	switch {
	case len(data) > limit:
		return nil, Invalid(field, "", "must not be larger than %d bytes", limit)
	case hasHugeNumber(data):
		return nil, Invalid(
			field, "", "must not have numbers of more than %d characters or exponents of more than %d digits",
			maxNumberLength, maxExponentDigits,
		)
	}
	return data, nil
}

// normalizeOptionalJSON validates an optional JSON field and makes it canonical; null becomes nil.
func normalizeOptionalJSON(field string, data *json.RawMessage, limit int) []error {
	if len(*data) == 0 || string(*data) == "null" {
		*data = nil
		return nil
	}
	compact, err := normalizeJSON(field, *data, limit)
	if err != nil {
		return []error{err}
	}
	*data = compact
	return nil
}

// depthExceeds reports whether data is nested deeper than limit. It only counts brackets outside strings, so it can run
// before a recursive parser does.
func depthExceeds(data []byte, limit int) bool {
	depth := 0
	inString := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case inString && c == '\\':
			i++ // skip the escaped character
		case c == '"':
			inString = !inString
		case inString: // brackets in strings do not count
		case c == '{' || c == '[':
			depth++
			if depth > limit {
				return true
			}
		case c == '}' || c == ']':
			depth--
		}
	}
	return false
}

// hasHugeNumber reports whether valid JSON has a number that exceeds maxNumberLength or maxExponentDigits.
func hasHugeNumber(data []byte) bool {
	inString := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case inString && c == '\\':
			i++ // skip the escaped character
		case c == '"':
			inString = !inString
		case inString: // digits in strings do not count
		case c == '-' || (c >= '0' && c <= '9'):
			number := data[i:]
			if end := bytes.IndexAny(number, ",]} \t\r\n"); end >= 0 {
				number = number[:end]
			}
			if isHugeNumber(number) {
				return true
			}
			i += len(number) - 1
		}
	}
	return false
}

// isHugeNumber reports whether a JSON number exceeds maxNumberLength or maxExponentDigits.
func isHugeNumber(number []byte) bool {
	if len(number) > maxNumberLength {
		return true
	}
	e := bytes.IndexAny(number, "eE")
	return e >= 0 && len(bytes.TrimLeft(number[e+1:], "+-0")) > maxExponentDigits
}

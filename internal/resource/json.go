package resource

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// maxDepth bounds the nesting of JSON that is read.
const maxDepth = 64

// Bounds of the numbers in schemas and documents. Beyond any that a script can hold, they keep
// exact arithmetic cheap.
const (
	maxNumber   = 1000 // characters
	maxExponent = 3    // digits
)

// checkWellFormed says what is wrong with the body of a request that is one JSON value.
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

// checkJSON brings the JSON of a field into canonical form: see respell.
func checkJSON(field string, data json.RawMessage, limit int) (json.RawMessage, error) {
	switch {
	case !utf8.Valid(data):
		return nil, Invalid(field, "", "must be valid UTF-8")
	case depthExceeds(data, maxDepth-1): // inside its object it is one deeper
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
			maxNumber, maxExponent,
		)
	}
	return data, nil
}

// checkOptionalJSON validates an optional JSON field and makes it canonical; null becomes nil.
func checkOptionalJSON(field string, data *json.RawMessage, limit int) []error {
	if len(*data) == 0 || string(*data) == "null" {
		*data = nil
		return nil
	}
	compact, err := checkJSON(field, *data, limit)
	if err != nil {
		return []error{err}
	}
	*data = compact
	return nil
}

// depthExceeds counts brackets outside strings, before any parser recurses into them.
func depthExceeds(data []byte, limit int) bool {
	depth := 0
	inString := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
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

// hasHugeNumber looks for numbers, in valid JSON, that are beyond the bounds.
func hasHugeNumber(data []byte) bool {
	inString := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '-' || (c >= '0' && c <= '9'):
			number := data[i:]
			if end := bytes.IndexAny(number, ",]} \t\r\n"); end >= 0 {
				number = number[:end]
			}

			e := bytes.IndexAny(number, "eE")
			hugeExponent := e >= 0 && len(bytes.TrimLeft(number[e+1:], "+-0")) > maxExponent
			if len(number) > maxNumber || hugeExponent {
				return true
			}
			i += len(number) - 1
		}
	}
	return false
}

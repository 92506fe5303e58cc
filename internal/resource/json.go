package resource

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strings"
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
	scan := scanJSON(data)
	switch {
	case !utf8.Valid(data):
		return bodyErrorf("it is not valid UTF-8")
	case scan.depth > maxDepth-1:
		return bodyErrorf("it is nested deeper than %d", maxDepth-1)
	case len(bytes.TrimSpace(data)) == 0:
		return bodyErrorf("it is empty; JSON is expected")
	case !scan.isValid:
		return bodyErrorf("%s", syntaxErrorOf(data))
	}
	return nil
}

// normalizeJSON validates the JSON of a field, and returns it in the form of [canonicalJSON]. limit is its maximum size
// in that form.
func normalizeJSON(field string, data json.RawMessage, limit int) (json.RawMessage, error) {
	scan := scanJSON(data)
	switch {
	case !utf8.Valid(data):
		return nil, Invalid(field, "", "must be valid UTF-8")
	case scan.depth > maxDepth-1: // the resource's own object adds one level
		return nil, Invalid(field, "", "must not be nested deeper than %d", maxDepth-1)
	case !scan.isValid:
		return nil, Invalid(field, "", "must be JSON: %s", syntaxErrorOf(data))
	}

	data = canonicalJSON(data)
	switch {
	case len(data) > limit:
		return nil, Invalid(field, "", "must not be larger than %d bytes", limit)
	case scan.hasHugeNumber && scanJSON(data).hasHugeNumber: // a repeated key may have replaced the number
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

// jsonScan describes the first value of a JSON text, up to any syntax error.
type jsonScan struct {
	depth         int  // the deepest nesting
	hasHugeNumber bool // see isHugeNumber
	isValid       bool // the value is well-formed, and nothing follows it
}

// scanJSON reads data without recursion, so it can run before a recursive parser does.
func scanJSON(data []byte) jsonScan {
	var scan jsonScan
	dec := newTokenDecoder(data)
	for {
		token, err := dec.ReadToken()
		if err != nil {
			return scan
		}

		scan.depth = max(scan.depth, dec.StackDepth())
		if token.Kind() == jsontext.KindNumber && isHugeNumber(token.String()) {
			scan.hasHugeNumber = true
		}
		if dec.StackDepth() == 0 {
			break
		}
	}

	_, err := dec.ReadToken()
	scan.isValid = errors.Is(err, io.EOF)
	return scan
}

// newTokenDecoder returns a decoder that accepts what package json does, such as repeated keys and unpaired surrogates.
func newTokenDecoder(data []byte) *jsontext.Decoder {
	buffer := bytes.NewBuffer(data) // the decoder reads this type without a copy
	return jsontext.NewDecoder(buffer, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// syntaxErrorOf returns why data is not JSON, in the words of package json, which clients see.
func syntaxErrorOf(data []byte) error {
	return json.Unmarshal(data, new(json.RawMessage))
}

// depthExceeds reports whether data is nested deeper than limit.
func depthExceeds(data []byte, limit int) bool {
	return scanJSON(data).depth > limit
}

// isHugeNumber reports whether a JSON number exceeds maxNumberLength or maxExponentDigits.
func isHugeNumber(number string) bool {
	if len(number) > maxNumberLength {
		return true
	}
	e := strings.IndexAny(number, "eE")
	return e >= 0 && len(strings.TrimLeft(number[e+1:], "+-0")) > maxExponentDigits
}

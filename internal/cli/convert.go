package cli

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// fieldJSON turns a command-line value into the JSON of its field. readFile reads the file of a key@=file pair.
func fieldJSON(field *resource.Field, p keyValuePair, readFile func(string) ([]byte, error)) (json.RawMessage, error) {
	switch p.op {
	case asJSON: // key:=json
		if !json.Valid([]byte(p.value)) {
			return nil, invalidJSONError(p, []byte(p.value))
		}
		return fromJSON(field, p)
	case asFile: // key@=file
		content, err := readFile(p.value)
		if err != nil {
			return nil, fmt.Errorf("error reading file: %w", err)
		}
		return fromFile(field, p, content)
	default: // key=text
		if !utf8.ValidString(p.value) {
			return nil, fmt.Errorf("input error: %s is not valid UTF-8; encode binary data as base64", p.key)
		}
		return fromText(field, p, p.value)
	}
}

// fromFile converts the content of a file. Source code becomes base64, text and JSON stay as they are, and anything
// else is converted as if it had been typed. A secret loses its final line break.
func fromFile(field *resource.Field, p keyValuePair, content []byte) (json.RawMessage, error) {
	// A failed download leaves an empty file, which would open the domain to all clients.
	if field.Name == "clientCA" && len(content) == 0 {
		return nil, fmt.Errorf(
			"input error: %s@=%s is empty; to admit clients without a certificate, write %[1]s=", p.key, p.value,
		)
	}
	if field.Name == "clientCRL" && len(content) == 0 {
		return nil, fmt.Errorf("input error: %s@=%s is empty; to revoke nothing, write %[1]s=", p.key, p.value)
	}

	switch field.Type {
	case "bytes":
		return display.JSONString(base64.StdEncoding.EncodeToString(content)), nil
	case "string":
		value := string(content)
		if field.Secret {
			value = strings.TrimSuffix(strings.TrimSuffix(value, "\n"), "\r")
		}
		return display.JSONString(value), nil
	case "strings", "int", "ints", "bool", "duration", "time":
		return fromText(field, p, strings.TrimSpace(string(content)))
	}

	if !json.Valid(content) {
		return nil, invalidJSONError(p, content)
	}
	return content, nil
}

// invalidJSONError returns an error that says where and why data, the value of p or the content of its file, is not
// valid JSON.
func invalidJSONError(p keyValuePair, data []byte) error {
	place := ""
	err := json.Unmarshal(data, new(any))
	if p.op == asFile {
		place = " in " + p.value
	}

	// Offset includes the offending byte, so rest begins with that byte. ExplainJSONError looks at rest to explain
	// common mistakes.
	if syntaxErr, ok := errors.AsType[*json.SyntaxError](err); ok && syntaxErr.Offset > 0 {
		before := data[:syntaxErr.Offset-1]
		rest := data[syntaxErr.Offset-1:]
		line := 1 + bytes.Count(before, []byte("\n"))
		column := len(before) - bytes.LastIndexByte(before, '\n')
		place += fmt.Sprintf(" at line %d, byte %d", line, column)
		err = manifest.ExplainJSONError(rest, err)
	}
	return fmt.Errorf("error parsing values: invalid json for key '%s'%s: %w", p.key, place, err)
}

// fromText converts text to the JSON of the field's type. p is the argument that the text came from.
func fromText(field *resource.Field, p keyValuePair, text string) (json.RawMessage, error) {
	switch field.Type {
	case "strings":
		return fromCommaList(p, text)

	case "int":
		n, err := strconv.Atoi(text)
		if errors.Is(err, strconv.ErrSyntax) {
			return nil, fmt.Errorf("input error: %s must be an integer, not %q", p.key, text)
		}
		if err != nil {
			return nil, decodingError(p, err)
		}
		return resource.MarshalUnescaped(n)

	case "ints":
		return fromIntList(p, text)

	case "bool":
		b, err := strconv.ParseBool(text)
		if err != nil {
			return nil, fmt.Errorf("input error: %s must be true or false, not %q", p.key, text)
		}
		return resource.MarshalUnescaped(b)

	case "duration":
		return fromDuration(p, text)

	case "json":
		// With "=", this would silently become a JSON string, and not the object or list that it looks like.
		if strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[") {
			return nil, fmt.Errorf(
				"input error: %s=… is a string; for JSON use %s:='{…}' or %s@=<file>", p.key, p.key, p.key,
			)
		}
		return display.JSONString(text), nil

	default: // text, base64, and field types that this code does not know
		return display.JSONString(text), nil
	}
}

// fromIntList converts integers that are separated by commas or spaces to a JSON list.
func fromIntList(p keyValuePair, text string) (json.RawMessage, error) {
	numbers := []int{}
	for _, item := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		n, err := strconv.Atoi(item)
		if err != nil {
			return nil, fmt.Errorf("input error: %s takes comma-separated integers, not %q", p.key, text)
		}
		numbers = append(numbers, n)
	}
	return resource.MarshalUnescaped(numbers)
}

// fromDuration converts a duration such as 5s to JSON.
func fromDuration(p keyValuePair, text string) (json.RawMessage, error) {
	d, err := duration.Parse(text)
	if err != nil {
		return nil, decodingError(p, err)
	}
	if d > 0 && d < time.Millisecond {
		// Send it as a string with a unit. The server would take such a small number of nanoseconds for a value whose
		// unit was forgotten.
		return display.JSONString(d.String()), nil
	}
	return resource.MarshalUnescaped(int64(d))
}

// fromCommaList converts comma-separated values to a JSON list. Spaces around them are ignored.
func fromCommaList(p keyValuePair, text string) (json.RawMessage, error) {
	text = strings.TrimSpace(text)
	switch {
	case text == "":
		return json.RawMessage("[]"), nil
	case text[0] == '[':
		return nil, fmt.Errorf(
			`input error: %s takes comma-separated values; for a JSON list use %s:='["a"]'`, p.key, p.key,
		)
	}
	return resource.MarshalUnescaped(resource.SplitList(text))
}

// fromJSON converts a key:=json value as leniently as the original DGate CLI did: fractions are cut off, and a string
// is also accepted for a list or a duration.
func fromJSON(field *resource.Field, p keyValuePair) (json.RawMessage, error) {
	var value any
	if err := json.Unmarshal([]byte(p.value), &value); err != nil {
		return nil, invalidJSONError(p, []byte(p.value))
	}

	switch v := value.(type) {
	case string:
		if field.Type == "strings" || field.Type == "duration" {
			return fromText(field, p, v)
		}
	case float64:
		if field.Type == "int" || field.Type == "duration" {
			return truncateNumber(p)
		}
	}

	// Any other value is passed on as it is, without its white space.
	var out bytes.Buffer
	if err := json.Compact(&out, []byte(p.value)); err != nil {
		return nil, invalidJSONError(p, []byte(p.value))
	}
	return out.Bytes(), nil
}

// truncateNumber drops the fraction of a JSON number. An integer is not converted to a float, so it keeps its
// precision.
func truncateNumber(p keyValuePair) (json.RawMessage, error) {
	text := strings.TrimSpace(p.value)
	if _, err := strconv.ParseInt(text, 10, 64); err == nil {
		return json.RawMessage(text), nil
	}

	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil, decodingError(p, err)
	}
	if math.Abs(f) >= 1<<63 { // too large for an int64
		return nil, decodingError(p, strconv.ErrRange)
	}
	return resource.MarshalUnescaped(int64(f))
}

// decodingError returns the error for a value of p that cannot be parsed. It omits the function name that package
// strconv puts in its errors.
func decodingError(p keyValuePair, err error) error {
	if numErr, ok := errors.AsType[*strconv.NumError](err); ok {
		err = fmt.Errorf("%q: %w", numErr.Num, numErr.Err)
	}
	return fmt.Errorf("input error: error decoding '%s': %w", p.key, err)
}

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

// convert turns a value as it was typed into the JSON of its field. readFile reads what asFile names.
func convert(field *resource.Field, p pair, readFile func(string) ([]byte, error)) (json.RawMessage, error) {
	switch p.op {
	case asJSON:
		if !json.Valid([]byte(p.value)) {
			return nil, invalidJSON(p, []byte(p.value))
		}
		return fromJSON(field, p)
	case asFile:
		content, err := readFile(p.value)
		if err != nil {
			return nil, fmt.Errorf("error reading file: %w", err)
		}
		return fromFile(field, p, content)
	default:
		if !utf8.ValidString(p.value) {
			return nil, fmt.Errorf("input error: %s is not valid UTF-8; encode binary data as base64", p.key)
		}
		return fromText(field, p, p.value)
	}
}

// fromFile converts the content of a file: source code as base64, text and JSON as they are,
// anything else as if it had been typed. The line break that ends a file is no part of a secret.
func fromFile(field *resource.Field, p pair, content []byte) (json.RawMessage, error) {
	switch field.Type {
	case "bytes":
		return display.Quote(base64.StdEncoding.EncodeToString(content)), nil
	case "string":
		value := string(content)
		if field.Secret {
			value = strings.TrimSuffix(strings.TrimSuffix(value, "\n"), "\r")
		}
		return display.Quote(value), nil
	case "strings", "int", "ints", "bool", "duration", "time":
		return fromText(field, p, strings.TrimSpace(string(content)))
	}
	if !json.Valid(content) {
		return nil, invalidJSON(p, content)
	}
	return content, nil
}

// invalidJSON says where a value stops being JSON, and why.
func invalidJSON(p pair, data []byte) error {
	place := ""
	err := json.Unmarshal(data, new(any))
	if p.op == asFile {
		place = " in " + p.value
	}
	if wrong, ok := errors.AsType[*json.SyntaxError](err); ok && wrong.Offset > 0 {
		before := data[:wrong.Offset-1]
		behind := data[wrong.Offset-1:]
		place += fmt.Sprintf(
			" at line %d, byte %d", 1+bytes.Count(before, []byte("\n")), len(before)-bytes.LastIndexByte(before, '\n'),
		)
		err = manifest.NotJSON(behind, err)
	}
	return fmt.Errorf("error parsing values: invalid json for key '%s'%s: %w", p.key, place, err)
}

func fromText(field *resource.Field, p pair, word string) (json.RawMessage, error) {
	switch field.Type {
	case "strings":
		return list(p, word)
	case "int":
		n, err := strconv.Atoi(word)
		if errors.Is(err, strconv.ErrSyntax) {
			return nil, fmt.Errorf("input error: %s must be an integer, not %q", p.key, word)
		}
		return scalar(n, p, err)
	case "ints":
		numbers := []int{}
		for _, item := range strings.FieldsFunc(word, func(r rune) bool { return r == ',' || r == ' ' }) {
			n, err := strconv.Atoi(item)
			if err != nil {
				return nil, fmt.Errorf("input error: %s takes comma-separated integers, not %q", p.key, word)
			}
			numbers = append(numbers, n)
		}
		return resource.PlainJSON(numbers)
	case "bool":
		b, err := strconv.ParseBool(word)
		if err != nil {
			return nil, fmt.Errorf("input error: %s must be true or false, not %q", p.key, word)
		}
		return resource.PlainJSON(b)
	case "duration":
		if strings.HasSuffix(p.key, "_ms") {
			ms, err := strconv.ParseInt(word, 10, 64)
			if errors.Is(err, strconv.ErrSyntax) {
				return nil, fmt.Errorf("input error: %s must be an integer number of milliseconds, not %q", p.key, word)
			}
			return milliseconds(float64(ms), p, err)
		}
		d, err := duration.Parse(word)
		if err == nil && d > 0 && d < time.Millisecond {
			return display.Quote(d.String()), nil // the server takes such a number for one without its unit
		}
		return scalar(int64(d), p, err)
	case "json":
		if strings.HasPrefix(word, "{") || strings.HasPrefix(word, "[") {
			return nil, fmt.Errorf(
				"input error: %s=… is a string; for JSON use %s:='{…}' or %s@=<file>", p.key, p.key, p.key,
			)
		}
		return display.Quote(word), nil
	default: // text, base64, and kinds of values that are newer than this code
		return display.Quote(word), nil
	}
}

// list converts words between commas; the spaces around them are for the reader.
func list(p pair, word string) (json.RawMessage, error) {
	word = strings.TrimSpace(word)
	switch {
	case word == "":
		return json.RawMessage("[]"), nil
	case word[0] == '[':
		return nil, fmt.Errorf(
			`input error: %s takes comma-separated values; for a JSON list use %s:='["a"]'`, p.key, p.key,
		)
	}
	return resource.PlainJSON(resource.SplitList(word))
}

// fromJSON converts a JSON value, as leniently as the original did: fractions are cut off, and a
// string stands for a list or a duration too.
func fromJSON(field *resource.Field, p pair) (json.RawMessage, error) {
	var value any
	if err := json.Unmarshal([]byte(p.value), &value); err != nil {
		return nil, invalidJSON(p, []byte(p.value))
	}
	switch v := value.(type) {
	case string:
		if field.Type == "strings" || field.Type == "duration" {
			return fromText(field, p, v)
		}
	case float64:
		switch {
		case field.Type == "duration" && strings.HasSuffix(p.key, "_ms"):
			return milliseconds(v, p, nil)
		case field.Type == "int" || field.Type == "duration":
			return whole(p)
		}
	}
	var out bytes.Buffer
	if err := json.Compact(&out, []byte(p.value)); err != nil {
		return nil, invalidJSON(p, []byte(p.value))
	}
	return out.Bytes(), nil
}

// whole cuts off the fraction of a number, and leaves those without one as precise as they are.
func whole(p pair) (json.RawMessage, error) {
	text := strings.TrimSpace(p.value)
	if _, err := strconv.ParseInt(text, 10, 64); err == nil {
		return json.RawMessage(text), nil
	}
	f, err := strconv.ParseFloat(text, 64)
	if err == nil && math.Abs(f) >= 1<<63 {
		err = strconv.ErrRange
	}
	return scalar(int64(f), p, err)
}

func milliseconds(ms float64, p pair, err error) (json.RawMessage, error) {
	if err == nil && math.Abs(ms) >= float64(math.MaxInt64/int64(time.Millisecond)) {
		err = strconv.ErrRange
	}
	return scalar(int64(ms*float64(time.Millisecond)), p, err)
}

// scalar is the JSON of a value, unless err says that it is none.
func scalar(v any, p pair, err error) (json.RawMessage, error) {
	if err != nil {
		if reason := new(strconv.NumError); errors.As(err, &reason) {
			err = fmt.Errorf("%q: %w", reason.Num, reason.Err)
		}
		return nil, fmt.Errorf("input error: error decoding '%s': %w", p.key, err)
	}
	return resource.PlainJSON(v)
}

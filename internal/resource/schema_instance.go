package resource

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// decodeInstance decodes the data that a schema checks. It has the results of [jsonschema.UnmarshalJSON], which is
// slower because it uses reflection. So is encoding/json/v2, unless it may round numbers to float64.
func decodeInstance(data []byte) (any, error) {
	dec := newTokenDecoder(data)
	if value, err := readInstance(dec); err == nil {
		if _, err := dec.ReadToken(); errors.Is(err, io.EOF) {
			return value, nil
		}
	}
	return jsonschema.UnmarshalJSON(bytes.NewReader(data)) // for the wording of its errors, which clients see
}

// readInstance reads one value. The decoder limits the nesting, and so the depth of the recursion.
func readInstance(dec *jsontext.Decoder) (any, error) {
	token, err := dec.ReadToken()
	if err != nil {
		return nil, err
	}

	switch token.Kind() {
	case jsontext.KindBeginObject:
		return readInstanceMembers(dec)
	case jsontext.KindBeginArray:
		return readInstanceItems(dec)
	case jsontext.KindString:
		return token.String(), nil
	case jsontext.KindNumber:
		return json.Number(token.String()), nil
	case jsontext.KindTrue, jsontext.KindFalse:
		return token.Bool(), nil
	default:
		return nil, nil //nolint:nilnil // null
	}
}

// readInstanceMembers reads the rest of an object.
func readInstanceMembers(dec *jsontext.Decoder) (map[string]any, error) {
	members := map[string]any{}
	for {
		token, err := dec.ReadToken()
		if err != nil || token.Kind() == jsontext.KindEndObject {
			return members, err
		}

		name := token.String() // the next read voids the token
		if members[name], err = readInstance(dec); err != nil {
			return nil, err
		}
	}
}

// readInstanceItems reads the rest of an array.
func readInstanceItems(dec *jsontext.Decoder) ([]any, error) {
	items := []any{}
	for dec.PeekKind() != jsontext.KindEndArray {
		item, err := readInstance(dec)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}

	_, err := dec.ReadToken() // the closing bracket
	return items, err
}

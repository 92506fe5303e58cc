package display

import (
	"bytes"
	"encoding/json"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// SourceField returns the field of a kind that holds source code, or nil if there is none or more than one.
func SourceField(kind *resource.Kind) *resource.Field {
	var found *resource.Field
	for i := range kind.Fields {
		if kind.Fields[i].Type != "bytes" {
			continue
		}
		if found != nil {
			return nil
		}
		found = &kind.Fields[i]
	}
	return found
}

// Source returns the decoded source code of a resource. Its kind must have a [SourceField].
func Source(kind *resource.Kind, data json.RawMessage) ([]byte, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return nil, err
	}

	var source []byte
	if value, ok := members[SourceField(kind).Name]; ok {
		if err := json.Unmarshal(value, &source); err != nil {
			return nil, err
		}
	}
	return source, nil
}

// JSON indents data, and keeps the order of its members.
func JSON(data json.RawMessage) ([]byte, error) {
	var buf bytes.Buffer
	if err := json.Indent(&buf, bytes.TrimSpace(data), "", "  "); err != nil {
		return nil, err
	}
	buf.WriteByte('\n')
	return buf.Bytes(), nil
}

// YAML converts JSON to YAML, and keeps the order of its members.
func YAML(data json.RawMessage) ([]byte, error) {
	node, err := manifest.YAMLFromJSON(data)
	if err != nil {
		return nil, err
	}
	return manifest.EncodeYAML(node)
}

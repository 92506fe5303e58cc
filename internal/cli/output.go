package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// sourceField is the field of a kind that is a file, nil if there is none or more than one.
func sourceField(kind *resource.Kind) *resource.Field {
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

// checkOutput refuses an output that a command does not have, before it does anything. kind is nil
// for what does not show one resource.
func (s *session) checkOutput(kind *resource.Kind) error {
	if s.flags.output == formatValue {
		return fmt.Errorf("output %s is for key create and token create, when they generate the value", formatValue)
	}
	if s.flags.output != formatSource || (kind != nil && sourceField(kind) != nil) {
		return nil
	}
	var kinds []string
	for _, k := range resource.All {
		if sourceField(k) != nil {
			kinds = append(kinds, k.Name+" get")
		}
	}
	return fmt.Errorf("output %s is for %s", formatSource, strings.Join(kinds, ", "))
}

// toSource is the decoded content of the field that is a file.
func toSource(kind *resource.Kind, data json.RawMessage) ([]byte, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return nil, err
	}
	var source []byte
	if value, ok := members[sourceField(kind).Name]; ok {
		if err := json.Unmarshal(value, &source); err != nil {
			return nil, err
		}
	}
	return source, nil
}

// end writes what follows every success: an extra newline, as it always did, unless what was
// printed is a file or a bare value.
func (s *session) end() error {
	if s.flags.output == formatSource || s.flags.output == formatValue {
		return nil
	}
	_, err := fmt.Fprintln(s.stdout)
	return err
}

// print writes data in the format that was asked for. kind may be nil.
func (s *session) print(kind *resource.Kind, data json.RawMessage) error {
	var out []byte
	var err error
	switch s.flags.output {
	case formatYAML:
		if s.terminal && kind != nil {
			data = withUnits(kind, data)
		}
		out, err = toYAML(data)
	case formatTable:
		if s.terminal && kind != nil {
			data, err = readable(kind, data)
		}
		if err == nil {
			out, err = toTable(kind, data)
		}
	case formatSource:
		out, err = toSource(kind, data)
	default:
		out, err = toJSON(data)
	}
	if err != nil {
		return fmt.Errorf("print response: %w", err)
	}
	_, err = s.stdout.Write(out)
	return err
}

// printData prints data that is not a resource.
func (s *session) printData(data json.RawMessage) error { return s.print(nil, data) }

// printValue prints the JSON encoding of a value in the output format.
func (s *session) printValue(value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.printData(data)
}

// toJSON indents, and keeps the order of the members.
func toJSON(data json.RawMessage) ([]byte, error) {
	var buf bytes.Buffer
	if err := json.Indent(&buf, bytes.TrimSpace(data), "", "  "); err != nil {
		return nil, err
	}
	buf.WriteByte('\n')
	return buf.Bytes(), nil
}

// toYAML keeps the order of the members too.
func toYAML(data json.RawMessage) ([]byte, error) {
	node, err := manifest.YAML(data)
	if err != nil {
		return nil, err
	}
	return manifest.EncodeYAML(node)
}

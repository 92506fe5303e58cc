package display

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Member is a name and its value in a JSON object.
type Member struct {
	Name  string
	Value json.RawMessage
}

// ParseObject reads an object, and keeps the order of its members. It makes their names safe for a terminal.
func ParseObject(data json.RawMessage) ([]Member, error) {
	object := gjson.ParseBytes(data)
	if !object.IsObject() || !gjson.ValidBytes(data) {
		return nil, errors.New("not a JSON object")
	}

	var members []Member
	for name, value := range object.ForEach {
		members = append(members, Member{Name: SafeLine(name.Str), Value: json.RawMessage(value.Raw)})
	}
	return members, nil
}

// ObjectOf is the inverse of [ParseObject].
func ObjectOf(members []Member) json.RawMessage {
	encoded := make([]string, len(members))
	for i, m := range members {
		encoded[i] = string(JSONString(m.Name)) + ":" + string(m.Value)
	}
	return json.RawMessage("{" + strings.Join(encoded, ",") + "}")
}

// IsObject reports whether valid JSON is an object.
func IsObject(data json.RawMessage) bool { return bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) }

// splitObjectList splits a JSON list of objects. ok is false for an empty list, and for any other value.
func splitObjectList(data json.RawMessage) (objects []json.RawMessage, ok bool) {
	if json.Unmarshal(data, &objects) != nil || len(objects) == 0 {
		return nil, false
	}
	return objects, !slices.ContainsFunc(objects, func(o json.RawMessage) bool { return !IsObject(o) })
}

// writeMembers writes a line for each member of an object, in order and with its whole value. Nested members are named
// by their dotted path, which begins with prefix. In a list of objects, each object gets a line.
func writeMembers(w *tabwriter.Writer, prefix string, data json.RawMessage) error {
	members, err := ParseObject(data)
	if err != nil {
		return err
	}

	for _, m := range members {
		name := prefix + m.Name
		if IsObject(m.Value) {
			if err := writeMembers(w, name+".", m.Value); err != nil {
				return err
			}
			continue
		}

		objects, ok := splitObjectList(m.Value)
		if !ok {
			fmt.Fprintf(w, "%s\t%s\n", name, FormatCell(nil, m.Value)) // nil: the value is not a field of a resource
			continue
		}
		for i, object := range objects {
			line, err := formatAsPairs(object)
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "%s[%d]\t%s\n", name, i, line)
		}
	}
	return nil
}

// formatAsPairs formats an object as key=value pairs on one line, leaving out empty values.
func formatAsPairs(object json.RawMessage) (string, error) {
	members, err := ParseObject(object)
	if err != nil {
		return "", err
	}

	var pairs []string
	for _, m := range members {
		if text := FormatCell(nil, m.Value); text != "" {
			pairs = append(pairs, m.Name+"="+text)
		}
	}
	return strings.Join(pairs, " "), nil
}

// writeObjects writes a line for each object of a list, with a column for each member that any of them has.
func writeObjects(w *tabwriter.Writer, data json.RawMessage) error {
	var objects []json.RawMessage
	if err := json.Unmarshal(data, &objects); err != nil {
		return err
	}

	var columns []string
	rows := make([]map[string]string, len(objects))
	for i, object := range objects {
		members, err := ParseObject(object)
		if err != nil {
			return err
		}
		rows[i] = map[string]string{}
		for _, m := range members {
			if !slices.Contains(columns, m.Name) {
				columns = append(columns, m.Name)
			}
			rows[i][m.Name] = FormatCell(nil, m.Value) // nil: the value is not a field of a resource
		}
	}

	fmt.Fprintln(w, strings.ToUpper(strings.Join(columns, "\t")))
	for _, row := range rows {
		for i, name := range columns {
			fmt.Fprint(w, TabBeforeColumn(i), row[name])
		}
		fmt.Fprintln(w)
	}
	return nil
}

// JSONString encodes a string as JSON.
func JSONString(s string) json.RawMessage {
	data, _ := resource.MarshalUnescaped(s) // a string always has a JSON form
	return data
}

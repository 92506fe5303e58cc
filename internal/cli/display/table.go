package display

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxCellWidth is the width of the widest cell, in characters.
const maxCellWidth = 60

// Table formats data with one line per resource. If kind is nil, data is other JSON, and gets a line per object of a
// list, or per member of an object.
func Table(kind *resource.Kind, data json.RawMessage) ([]byte, error) {
	rows, err := ParseRows(data)
	if err != nil {
		return nil, err
	}

	table := AlignColumns(func(w *tabwriter.Writer) {
		switch {
		case kind != nil:
			writeResources(w, kind, rows)
		case IsObject(data):
			err = writeMembers(w, "", data)
		default:
			err = writeObjects(w, data)
		}
	})
	return TrimTrailingSpaces(table), err
}

// ParseRows reads an object or a list of them.
func ParseRows(data json.RawMessage) ([]map[string]json.RawMessage, error) {
	var rows []map[string]json.RawMessage
	if json.Unmarshal(data, &rows) == nil {
		return rows, nil
	}
	var row map[string]json.RawMessage
	if err := json.Unmarshal(data, &row); err != nil {
		return nil, err
	}
	return []map[string]json.RawMessage{row}, nil
}

// resourceColumns returns the columns of a table of resources: each key field, and each other field that some row has
// set.
func resourceColumns(kind *resource.Kind, rows []map[string]json.RawMessage) []*resource.Field {
	keys := kind.KeyFields()
	columns := make([]*resource.Field, 0, len(kind.Fields))
	for _, key := range slices.Backward(keys) { // the name first
		if f, ok := kind.FieldByName(key); ok {
			columns = append(columns, f)
		}
	}

	for i := range kind.Fields {
		f := &kind.Fields[i]
		// Large and secret fields get no column, except those that hold JSON. Key fields have one already.
		if (f.IsLargeOrSecret && f.Type != "json") || slices.Contains(keys, f.Name) {
			continue
		}
		isWorthShowing := func(row map[string]json.RawMessage) bool { return deservesColumn(f, row[f.Name]) }
		if slices.ContainsFunc(rows, isWorthShowing) {
			columns = append(columns, f)
		}
	}

	// A key or token has its plain value only in the response that has just generated it.
	if IsKeyOrToken(kind) && len(rows) == 1 {
		f, _ := kind.FieldByName("value") // every key and token has the field
		if deservesColumn(f, rows[0][f.Name]) {
			columns = append(columns, f)
		}
	}
	return columns
}

// writeResources writes a table with a heading and one line for each resource in rows.
func writeResources(w *tabwriter.Writer, kind *resource.Kind, rows []map[string]json.RawMessage) {
	columns := resourceColumns(kind, rows)
	for i, f := range columns {
		fmt.Fprint(w, TabBeforeColumn(i), strings.ToUpper(f.Name))
	}
	fmt.Fprintln(w)

	for _, row := range rows {
		for i, f := range columns {
			text := FormatCell(f, row[f.Name])
			if !f.Secret { // a generated value must be shown whole
				text = ShortenCell(text)
			}
			fmt.Fprint(w, TabBeforeColumn(i), text)
		}
		fmt.Fprintln(w)
	}
}

// TabBeforeColumn returns the separator that precedes column i.
func TabBeforeColumn(i int) string {
	if i == 0 {
		return ""
	}
	return "\t"
}

// deservesColumn reports whether a value is worth a column. It must be set, and false or 0 counts only if the field has
// a default.
func deservesColumn(f *resource.Field, value json.RawMessage) bool {
	zero := string(value) == "false" || string(value) == "0"
	return FormatCell(f, value) != "" && (!zero || f.Default != "")
}

// FormatCell formats a JSON value on one line, for a table. An unset value is empty. f, the value's field, serves only
// to recognize durations, and may be nil.
func FormatCell(f *resource.Field, value json.RawMessage) string {
	var text string
	var list []string
	var number int64
	switch {
	case len(value) == 0, string(value) == "null":
		return ""
	case json.Unmarshal(value, &text) == nil: // a string needs no formatting
	case json.Unmarshal(value, &list) == nil:
		text = strings.Join(list, ",")
	case f != nil && f.Type == "duration" && json.Unmarshal(value, &number) == nil:
		text = time.Duration(number).String()
	default:
		text = string(value)
	}
	return SafeLine(text)
}

// SafeLine makes a string safe to print on one line or in a table cell.
func SafeLine(s string) string { return text.PrintableLine(s) }

// ShortenCell cuts text to at most [maxCellWidth] characters, and marks the cut with an ellipsis.
func ShortenCell(text string) string {
	if utf8.RuneCountInString(text) > maxCellWidth {
		text = string([]rune(text)[:maxCellWidth-1]) + "…"
	}
	return text
}

// TrimTrailingSpaces removes the padding after the last column.
func TrimTrailingSpaces(text string) []byte {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return []byte(strings.Join(lines, "\n"))
}

// IsKeyOrToken reports whether a kind is a credential of which only a hash is stored: a key or a token.
func IsKeyOrToken(k *resource.Kind) bool {
	_, hasHash := k.FieldByName("hash")
	_, hasValue := k.FieldByName("value")
	return hasHash && hasValue
}

// AlignColumns returns the output of write with its tab-separated columns aligned.
func AlignColumns(write func(*tabwriter.Writer)) string {
	var b strings.Builder
	const minWidth, tabWidth, padding, noFlags = 0, 0, 2, 0
	w := tabwriter.NewWriter(&b, minWidth, tabWidth, padding, ' ', noFlags)
	write(w)
	_ = w.Flush() // writing to a strings.Builder cannot fail
	return b.String()
}

package manifest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Writer writes resource files. The zero value writes YAML that needs no other file.
type Writer struct {
	// JSON selects JSON instead of YAML.
	JSON bool
	// Project, if set, is declared at the top.
	Project string
	// Namespace, if set, is omitted from the resources in it, so that reading the file puts them into
	// [Reader.Namespace].
	Namespace string
	// Portable also omits the name of Namespace from its own entry.
	Portable bool
	// File, if set, is called with the content of each field that can go into a file of its own. The name uses slashes,
	// and is relative to the resource file.
	File func(name string, content []byte) error
	// Dir is the directory of the resource file. Code that would be bundled with packages when it is read from there
	// stays in the resource file. Default: the working directory.
	Dir string
}

// Write writes resources, each kind in a list, in dependency order. Fields with their default value
// are left out. Secret fields are written as [resource.Redacted], with a comment that says so.
func (w Writer) Write(out io.Writer, objs []resource.Object) error {
	var body bytes.Buffer
	enc := w.Encoder(&body)
	for _, kind := range resource.AllKinds {
		for _, obj := range objs {
			if obj.Key().Kind != kind.Name {
				continue
			}
			if err := enc.Encode(obj); err != nil {
				return err
			}
		}
	}
	if err := enc.Close(); err != nil {
		return err
	}

	// The header comes first, but depends on the resources.
	_, err := io.Copy(out, io.MultiReader(strings.NewReader(enc.LeadingComment()), &body))
	return err
}

// Encoder writes a resource file one resource at a time.
type Encoder struct {
	writer   Writer
	out      io.Writer
	kind     *resource.Kind             // of the open list, nil before the first
	defaults map[string]json.RawMessage // of that kind
	files    map[string]bool            // the names passed to Writer.File, in lower case
	redacted bool                       // whether a secret field has been written
}

// Encoder returns an encoder that writes to out.
func (w Writer) Encoder(out io.Writer) *Encoder {
	return &Encoder{writer: w, out: out, files: map[string]bool{}}
}

// Encode writes a resource. Kinds must come in the order of [resource.AllKinds].
func (e *Encoder) Encode(obj resource.Object) (err error) {
	kind := resource.MustKind(obj.Key().Kind)
	previousKind := e.kind
	if kind != previousKind {
		if slices.Index(resource.AllKinds, kind) < slices.Index(resource.AllKinds, previousKind) {
			return fmt.Errorf("%s cannot follow the list of %s", obj.Key(), previousKind.Plural)
		}
		if e.defaults, err = fieldValues(kind.New()); err != nil {
			return err
		}
		e.kind = kind
	}

	fields, err := e.fieldsToWrite(kind, obj)
	if err != nil {
		return err
	}
	for _, f := range resource.SecretFields(obj) {
		e.redacted = e.redacted || *f.Value != ""
	}

	render := yamlItem
	if e.writer.JSON {
		render = jsonItem
	}
	item, err := render(previousKind, kind, encodeObject(fields))
	if err != nil {
		return err
	}

	if previousKind == nil { // the first item of the file
		if item, err = e.withProject(item); err != nil {
			return err
		}
	}
	_, err = e.out.Write(item)
	return err
}

// withProject adds the declaration of the project, if there is one, to the beginning of a file.
func (e *Encoder) withProject(beginning []byte) ([]byte, error) {
	switch {
	case e.writer.Project == "":
		return beginning, nil
	case e.writer.JSON:
		return fmt.Appendf(nil, "{\n  %q: %q,%s", projectKey, e.writer.Project, beginning[len("{"):]), nil
	}

	tree, err := YAMLFromJSON(encodeObject([]member{{name: projectKey, value: mustMarshalJSON(e.writer.Project)}}))
	if err != nil {
		return nil, err
	}
	line, err := EncodeYAML(tree)
	return append(line, beginning...), err
}

// yamlItem renders a list item, and before it the key of the list if the previous item is of another kind.
func yamlItem(previous, kind *resource.Kind, item json.RawMessage) ([]byte, error) {
	list := slices.Concat([]byte("["), item, []byte("]"))
	tree, err := YAMLFromJSON(encodeObject([]member{{name: kind.Plural, value: list}}))
	if err != nil {
		return nil, err
	}

	lines, err := EncodeYAML(tree)
	if kind == previous {
		_, lines, _ = bytes.Cut(lines, []byte("\n")) // drops the line with the key
	}
	return lines, err
}

// jsonItem is like [yamlItem], for JSON.
func jsonItem(previous, kind *resource.Kind, item json.RawMessage) ([]byte, error) {
	var buf bytes.Buffer
	switch previous {
	case kind:
		buf.WriteString(",\n    ")
	case nil:
		fmt.Fprintf(&buf, "{\n  %q: [\n    ", kind.Plural)
	default:
		fmt.Fprintf(&buf, "\n  ],\n  %q: [\n    ", kind.Plural)
	}
	err := json.Indent(&buf, item, "    ", "  ")
	return buf.Bytes(), err
}

// Close ends the file. It does not close the underlying writer.
func (e *Encoder) Close() (err error) {
	switch {
	case e.kind == nil && e.writer.Project != "":
		_, err = fmt.Fprintf(e.out, "{%q: %q}\n", projectKey, e.writer.Project)
	case e.kind == nil:
		_, err = io.WriteString(e.out, "{}\n")
	case e.writer.JSON:
		_, err = io.WriteString(e.out, "\n  ]\n}\n")
	}
	return err
}

// LeadingComment returns the comment that belongs before the resources encoded so far, or "".
func (e *Encoder) LeadingComment() string {
	if e.writer.JSON || !e.redacted {
		return ""
	}
	return secretsComment
}

const secretsComment = `# Secret values cannot be exported. ` + resource.Redacted + ` keeps the value that a server has
# already. For another server, put a value there, such as "{env.NAME}".
`

// fieldsToWrite returns the members of a resource, without those that only have their default value.
func (e *Encoder) fieldsToWrite(kind *resource.Kind, obj resource.Object) ([]member, error) {
	values, err := fieldValues(obj)
	if err != nil {
		return nil, err
	}

	// A module without an edition has 2026 in the store, but the default in a file.
	if module, ok := obj.(*resource.Module); ok {
		delete(values, editionKey)
		if !module.StandardObjects() {
			values[editionKey] = mustMarshalJSON(resource.Edition2026)
		}
	}

	keyFields := kind.KeyFields()
	var fields []member
	needsLiteral := false // a value looks like a variable, and must not be expanded when it is read
	for _, f := range kind.Fields {
		m := member{name: f.Name, value: values[f.Name]}
		// An explicit false of a toggle differs from no value, although both have the same JSON.
		isAlwaysWritten := f.Required || slices.Contains(keyFields, f.Name) || f.Value(obj) == resource.ToggleOff
		isDefault := !isAlwaysWritten && bytes.Equal(m.value, e.defaults[f.Name])
		if m.value == nil || isDefault || e.writer.omitsKeyField(f.Name, obj.Key()) {
			continue
		}

		switch {
		case f.Type == "duration":
			err = formatDuration(&m)
		case f.Type == "bytes" && e.writer.File != nil:
			err = e.moveToFile(&m, kind, obj)
		case takesPlaceholders(&f) && !acceptsSecretPlaceholders(&f):
			needsLiteral = needsLiteral || envPlaceholderStart.Match(m.value)
		}
		if err != nil {
			return nil, err
		}
		fields = append(fields, m)
	}

	// The member "literal: true" turns off the placeholders of a resource.
	if needsLiteral {
		fields = append(fields, member{name: literalKey, value: mustMarshalJSON(true)})
	}
	return fields, nil
}

// omitsKeyField reports whether a field of the resource with this key is left out because it names w.Namespace.
func (w Writer) omitsKeyField(field string, key resource.Key) bool {
	switch field {
	case "namespace":
		return key.Namespace == w.Namespace
	case "name":
		return w.Portable && key == resource.Key{Kind: "namespace", Name: w.Namespace}
	}
	return false
}

// fieldValues returns the JSON members of a resource as clients see them.
func fieldValues(obj resource.Object) (values map[string]json.RawMessage, err error) {
	data, err := resource.Marshal(obj)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(data, &values)
	return values, err
}

// formatDuration rewrites a member from nanoseconds to a string such as "1m30s".
func formatDuration(m *member) error {
	var d time.Duration
	err := json.Unmarshal(m.value, &d)
	m.value = mustMarshalJSON(d.String())
	return err
}

// moveToFile writes the content of a base64 field to a file of its own, and makes m refer to that file. It leaves m
// alone if reading the file would not yield the same content.
func (e *Encoder) moveToFile(m *member, kind *resource.Kind, obj resource.Object) error {
	var value string
	if err := json.Unmarshal(m.value, &value); err != nil {
		return err
	}
	content, err := base64.StdEncoding.DecodeString(value)
	if err != nil {
		return err
	}

	if decoded, err := text.DecodeToUTF8(content); err != nil || !bytes.Equal(decoded, content) {
		return nil // text.DecodeToUTF8 would change it when the file is read
	}

	name := path.Join(append([]string{kind.Plural}, kind.KeyValues(obj.Key())...)...) + fileExtension(obj)
	if e.files[strings.ToLower(name)] {
		return nil // on macOS and Windows, it would replace the other file
	}
	file := npm.File{Path: filepath.Join(e.writer.Dir, filepath.FromSlash(name)), Code: content}
	if _, bundled, err := file.Bundle(); bundled || err != nil {
		return nil // the file would not be read back unchanged, so the code stays inline
	}

	e.files[strings.ToLower(name)] = true
	m.name += fileSuffix
	m.value = mustMarshalJSON(name)
	return e.writer.File(name, content)
}

// fileExtension returns the extension for the file with a module's code.
func fileExtension(obj resource.Object) string {
	if m, ok := obj.(*resource.Module); ok && m.Type == resource.JavaScript {
		return ".js"
	}
	return ".ts"
}

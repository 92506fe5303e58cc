package manifest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/schemas"
)

// loader reads files, one after the other.
type loader struct {
	reader       Reader
	file         string                  // the one that is read, as errors call it
	dir          string                  // what its payload files are relative to
	seen         map[resource.Key]string // where a resource was listed first
	kinds        map[string]bool
	convert      *converter // of the file
	edition      edition    // of the file
	items        int        // that the file has listed so far
	resources    Resources
	payloadFiles []payloadFile // the modules among objs that have a payloadFile
	passed       []string
	foreign      map[string]bool // the files of other programs
	missing      []string        // placeholders without a value
	project      declarations
	errs         []*Error

	warnings   lint.Findings
	unexpanded lint.Findings                       // about the resource that is being read
	templates  []resource.Template                 // of that resource
	moved      struct{ any, routes, guarded bool } // what has got its namespace from the reader
}

func (l *loader) fail(line int, format string, args ...any) {
	l.errs = append(l.errs, &Error{File: l.file, Line: line, Err: fmt.Errorf(format, args...)})
}

// open reads the text of a file.
func (l *loader) open(file string) ([]byte, error) {
	l.file, l.dir = file, filepath.Dir(file)
	limit := cmp.Or(l.reader.MaxSize, MaxFile)
	if file != Stdin {
		return readText(file, limit)
	}
	l.file, l.dir = cmp.Or(l.reader.StdinFile, "stdin"), filepath.Dir(l.reader.StdinFile)
	if l.reader.Stdin == nil {
		return nil, errors.New("standard input is not available here")
	}
	return readAll("it", l.reader.Stdin, limit)
}

// ofTools are files that a folder of modules has for others.
var ofTools = [...]string{"package.json", "package-lock.json", "tsconfig.json", schemas.FileName}

func (l *loader) load(f file) {
	data, err := l.open(f.name)
	if err != nil {
		l.wrong(0, "", err)
		return
	}
	trees, err := parse(data)
	other := isOther(trees) || (lookalike.MatchString(filepath.Base(f.name)) && !onlyLists(trees))
	if err != nil { // the file cannot be parsed, so judge by its text
		other = !namesKind.Match(data)
	}
	if f.chosen && other {
		l.foreign[f.name] = true
		if !slices.Contains(ofTools[:], filepath.Base(f.name)) {
			l.passed = append(l.passed, f.name)
		}
		return
	}
	if err != nil {
		l.wrong(0, "", err)
		return
	}
	l.convert = new(converter)
	l.items = 0
	earlier := len(l.errs)
	l.edition = l.readEdition(trees)
	for _, tree := range trees {
		l.document(tree)
	}
	if l.edition.name != "" && l.items == 0 && len(l.errs) == earlier {
		l.fail(l.edition.line, "edition holds only for its own file, which lists no resources; "+
			"remove it here, and write it in each file that does")
	}
}

// wrong reports a mistake that may have a line of its own, in what is called name.
func (l *loader) wrong(line int, name string, err error) {
	if bad, ok := errors.AsType[*Error](err); ok {
		line = bad.Line
		err = bad.Err
	}
	if bad, ok := err.(*text.Error); ok { //nolint:errorlint // a wrapped one is about another file
		line, err = bad.Line, errors.New(bad.Problem())
	}
	if name != "" {
		err = fmt.Errorf("%s: %w", name, err)
	}
	l.errs = append(l.errs, &Error{File: l.file, Line: line, Err: err})
}

// document reads a mapping from kinds to lists.
func (l *loader) document(node *yaml.Node) {
	if isNull(node) {
		return // a document with nothing but comments
	}
	if node.Kind != yaml.MappingNode {
		l.fail(node.Line, "expected a mapping from kinds (%s) to lists", strings.Join(plurals(), ", "))
		return
	}
	for i := 0; i+1 < len(node.Content); i += 2 {
		key, list := node.Content[i], resolveAlias(node.Content[i+1])
		kind, ok := resource.ByName(key.Value)
		switch {
		case key.Value == projectKey:
			l.declareProject(key.Line, list)
			continue
		case key.Value == editionKey:
			continue
		case !ok || key.Value != kind.Plural:
			l.fail(
				key.Line, "%q is not a kind of resource%s", key.Value,
				resource.Hint(key.Value, "the kinds are", plurals()),
			)
			continue
		case isNull(list):
		case list.Kind != yaml.SequenceNode:
			l.fail(list.Line, "%s must be a list", key.Value)
		default:
			for _, item := range list.Content {
				l.item(kind, item)
				l.items++
			}
		}
		l.kinds[kind.Name] = true
	}
}

// fileSuffix is what the name of a field has behind it whose content is in a file.
const fileSuffix = "File"

// fieldOfKey is the field that a key of a resource is for: payloadFile names the file that has the payload. The
// original DGate calls it payload_file.
func fieldOfKey(key string) string {
	return strings.TrimSuffix(strings.TrimSuffix(key, fileSuffix), "_file")
}

// item reads one resource.
func (l *loader) item(kind *resource.Kind, node *yaml.Node) {
	node = resolveAlias(node)
	if node.Kind != yaml.MappingNode {
		l.fail(node.Line, "a %s must be a mapping from fields to values", kind.Name)
		return
	}
	fields, err := l.fields(kind, node)
	if err != nil {
		l.wrong(node.Line, kind.Name, err)
		return
	}
	fields, src, ok := l.inline(kind, node, fields)
	if !ok {
		return
	}
	l.unexpanded = nil
	l.templates = nil
	if fields, ok = l.expand(kind, node, fields); !ok {
		return
	}
	fields = l.edition.addDefaults(kind, fields)
	var undecoded []byte
	if l.reader.Env == nil {
		fields, undecoded = withoutVariables(kind, fields)
	}
	obj, err := resource.Decode(kind, object(fields), resource.InFile)
	if err == nil {
		if m, ok := obj.(*resource.Module); ok && src.path != "" {
			m.Payload = src.code
		}
		l.assignNamespace(kind, obj, fields)
		if l.reader.Env != nil {
			err = obj.Validate()
		}
	}
	if err != nil {
		l.invalid(kind, node, err)
		for _, cause := range l.unexpanded.Unique() {
			l.fail(lineOf(node, cause.Field), "%s: %s", kind.Name, cause.Message)
		}
		return
	}
	where := fmt.Sprintf("%s:%d", l.file, node.Line)
	mayShare := l.reader.SeveralProjects && kind.Name == "namespace" // see [loader.shareNamespaces]
	if first, ok := l.seen[obj.Key()]; ok && !mayShare {
		l.fail(node.Line, "%s is already defined at %s", obj.Key(), first)
		return
	}
	l.seen[obj.Key()] = where
	l.resources = append(l.resources, Resource{
		Object: obj, Place: where, File: src.path, item: l.items, undecoded: undecoded, edition: l.edition,
		Templates: l.templates,
	})
	l.warnings = append(l.warnings, l.unexpanded.Unique().Of(obj.Key())...)
	if src.module, ok = obj.(*resource.Module); ok && src.path != "" {
		l.payloadFiles = append(l.payloadFiles, src)
	}
}

// inline replaces <field>File, a path relative to the file, by the content of that file.
func (l *loader) inline(kind *resource.Kind, node *yaml.Node, fields []member) (_ []member, src payloadFile, ok bool) {
	for _, f := range kind.Fields {
		i := slices.IndexFunc(fields, func(m member) bool { return m.name != f.Name && fieldOfKey(m.name) == f.Name })
		if i < 0 || f.Type != "bytes" {
			continue
		}
		m := &fields[i]
		name := fields[i].name
		path, isText := m.text()
		if !isText {
			continue
		}
		if memberOf(fields, f.Name) != nil {
			l.fail(lineOf(node, name), "%s: %s and %s are given; one is enough", kind.Name, f.Name, name)
			return nil, src, false
		}
		if l.reader.uploaded {
			l.fail(lineOf(node, name), "%s: %s: %w", kind.Name, name, errUploaded)
			return nil, src, false
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(l.dir, path)
		}
		if l.reader.Watch != nil {
			l.reader.Watch(path)
		}
		data, err := readText(path, kind.MaxBody)
		if err != nil {
			l.fail(lineOf(node, name), "%s: %s: %w", kind.Name, name, err)
			return nil, src, false
		}
		src = payloadFile{path: path, code: data, field: name, file: l.file, line: lineOf(node, name)}
		// item sets the rest, which is slow to pass through JSON
		m.name, m.value = f.Name, jsonOf(data[:min(len(data), 1)])
	}
	return fields, src, true
}

// with sets a field.
func with(fields []member, m member) []member {
	if old := memberOf(fields, m.name); old != nil {
		*old = m
		return fields
	}
	return append(fields, m)
}

// fields converts a mapping to the fields of a resource. What it does not know is for others to say.
func (l *loader) fields(kind *resource.Kind, node *yaml.Node) ([]member, error) {
	all, err := l.convert.entries(node)
	if err != nil {
		return nil, err
	}
	fields := make([]member, len(all))
	for i, e := range all {
		if err := json.Unmarshal([]byte(e.name), &fields[i].name); err != nil {
			return nil, err
		}
		f, ok := kind.FieldByName(fields[i].name)
		if !ok {
			f = new(resource.Field)
		}
		if fields[i].name == literalKey {
			f = &resource.Field{Type: "bool"}
		}
		if fields[i].value, err = l.convert.fieldToJSON(f, e.value); err != nil {
			return nil, err
		}
	}
	return fields, nil
}

// invalid reports what is wrong with a resource, each mistake at the line of its field.
func (l *loader) invalid(kind *resource.Kind, node *yaml.Node, err error) {
	fields := resource.FieldErrors(err)
	if len(fields) == 0 {
		l.fail(node.Line, "%s: %w", kind.Name, err)
	}
	for _, f := range fields {
		advice := ""
		if f.Field == "payload" && strings.Contains(f.Problem, "base64") {
			advice = "; write code into a file, and its name as payloadFile"
		}
		l.fail(lineAt(kind, node, f.Field), "%s: %w%s", kind.Name, f, advice)
	}
}

// readText reads the text of a file of at most limit bytes.
func readText(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) && strings.Contains(path, `\`) && filepath.Separator == '/' {
		return nil, fmt.Errorf("%w; write / between folders, which Windows understands too", err)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	return readAll(path, f, limit)
}

func readAll(name string, from io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(from, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	return text.Decode(data)
}

func plurals() []string {
	names := make([]string, len(resource.All))
	for i, k := range resource.All {
		names[i] = k.Plural
	}
	return names
}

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

// loader holds the state of one [Reader.Read], which reads files one after the other.
type loader struct {
	reader Reader

	// These describe the file that is being read.
	file      string // its name in errors
	dir       string // the directory that its payload files are relative to
	text      []byte
	lines     [][]byte // of text; see [loader.linesFrom]
	converter *converter
	edition   edition // the set of defaults that the file selects
	itemCount int     // how many resources it has listed so far

	// These describe the resource that is being read.
	unexpanded   lint.Findings       // warnings about variables that stay as text
	misread      lint.Findings       // defects about variables of [Reader.EnvFaults]
	templates    []resource.Template // its fields before their variables were expanded
	fromEdition  []string            // the names of the fields that the edition has supplied
	omitsEdition bool                // see [Resource.OmitsEdition]

	// These collect the results of all files.
	resources                Resources
	firstPlaceByKey          map[resource.Key]string // where each resource was listed first
	kinds                    map[string]bool         // see [Files.ListedKinds]
	payloadFiles             []payloadFile           // the modules among resources that have a payloadFile
	skipped                  []string                // see [Files.SkippedFiles]
	nonResourceFiles         map[string]bool         // the files of other programs
	placeholdersWithoutValue []string
	project                  declarations
	errs                     []*Error
	warnings                 lint.Findings
	defects                  lint.Findings

	// moved records what has got its namespace from the reader: anything, a route, or a resource that restricts access.
	moved struct{ anything, routes, guarded bool }
}

// recordErrorAt records an error at a line of the current file.
func (l *loader) recordErrorAt(line int, format string, args ...any) {
	l.errs = append(l.errs, &Error{File: l.file, Line: line, Err: fmt.Errorf(format, args...)})
}

// beginFile makes a file the current one, and returns its text.
func (l *loader) beginFile(file string) ([]byte, error) {
	l.file = file
	l.dir = filepath.Dir(file)
	limit := cmp.Or(l.reader.MaxSize, MaxFile)
	if file != Stdin {
		return readText(file, limit)
	}

	l.file = cmp.Or(l.reader.StdinFile, "stdin")
	l.dir = filepath.Dir(l.reader.StdinFile)
	if l.reader.Stdin == nil {
		return nil, errors.New("standard input is not available here")
	}
	return readAll("it", l.reader.Stdin, limit)
}

// toolFiles are the files of other tools that a directory with modules usually has. They are skipped silently.
var toolFiles = [...]string{"package.json", "package-lock.json", "tsconfig.json", schemas.FileName}

// loadFile reads the resources of one file. It skips a file from a directory that belongs to another program.
func (l *loader) loadFile(f inputFile) {
	const wholeFile = 0 // the line of an error that has none

	data, err := l.beginFile(f.name)
	if err != nil {
		l.addError(wholeFile, "", err)
		return
	}

	documents, err := parse(data)
	if f.fromDirectory && belongsToOtherProgram(f.name, data, documents, err) {
		l.nonResourceFiles[f.name] = true
		if !slices.Contains(toolFiles[:], filepath.Base(f.name)) {
			l.skipped = append(l.skipped, f.name)
		}
		return
	}
	if err != nil {
		l.addError(wholeFile, "", err)
		return
	}

	l.text, l.lines = data, nil
	l.loadDocuments(documents)
}

// belongsToOtherProgram reports whether a file is no resource file. It decides by the documents that data was parsed
// into or, after parseErr, by the text.
func belongsToOtherProgram(file string, data []byte, documents []*yaml.Node, parseErr error) bool {
	if parseErr != nil {
		return !kindKeyPattern.Match(data)
	}
	hasForeignName := foreignFileName.MatchString(filepath.Base(file))
	return hasOnlyForeignKeys(documents) || (hasForeignName && !hasOnlyLists(documents))
}

// loadDocuments reads the YAML documents of the current file.
func (l *loader) loadDocuments(documents []*yaml.Node) {
	l.converter = new(converter)
	l.itemCount = 0
	errorsBefore := len(l.errs)
	l.edition = l.readEdition(documents)
	for _, document := range documents {
		if l.reader.RestoreDroppedMarks {
			restoreDroppedMarks(document)
		}
		l.loadDocument(document)
	}

	if l.edition.name != "" && l.itemCount == 0 && len(l.errs) == errorsBefore {
		l.recordErrorAt(l.edition.line, "edition holds only for its own file, which lists no resources; "+
			"remove it here, and write it in each file that does")
	}
}

// addError records err for the current file. A line in err itself takes precedence over line. name, if not empty, is
// put in front of the message.
func (l *loader) addError(line int, name string, err error) {
	if fileErr, ok := errors.AsType[*Error](err); ok {
		line = fileErr.Line
		err = fileErr.Err
	}
	if textErr, ok := err.(*text.Error); ok { //nolint:errorlint // a wrapped one is about another file
		line = textErr.Line
		err = errors.New(textErr.Problem())
	}

	if name != "" {
		err = fmt.Errorf("%s: %w", name, err)
	}
	l.errs = append(l.errs, &Error{File: l.file, Line: line, Err: err})
}

// loadDocument reads one YAML document, which maps kinds to lists of resources.
func (l *loader) loadDocument(node *yaml.Node) {
	if isNull(node) {
		return // a document with nothing but comments
	}
	if node.Kind != yaml.MappingNode {
		l.recordErrorAt(node.Line, "expected a mapping from kinds (%s) to lists", strings.Join(kindPlurals(), ", "))
		return
	}

	if format := importableFormat(node); format != "" {
		l.recordErrorAt(node.Line, `this is %s, not a resource file; convert it with "dgate-cli import"`, format)
		return
	}

	for i := 0; i+1 < len(node.Content); i += 2 { // keys and values alternate
		key, value := node.Content[i], resolveAlias(node.Content[i+1])
		switch {
		case key.Value == projectKey:
			l.declareProject(key.Line, value)
		case key.Value == editionKey: // readEdition has read it
		case isExtensionKey(key.Value): // its anchors are read where they are used
		default:
			l.loadList(key, value)
		}
	}
}

// importableFormat describes a document that is for the command import, or returns "".
func importableFormat(mapping *yaml.Node) string {
	switch {
	case hasKey(mapping, "_format_version"):
		return "a Kong configuration"
	case isOpenAPI(mapping):
		return "an OpenAPI document"
	}
	return ""
}

func hasKey(mapping *yaml.Node, key string) bool {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return true
		}
	}
	return false
}

// loadList reads the resources in list, whose key must be the plural name of their kind.
func (l *loader) loadList(key, list *yaml.Node) {
	kind, ok := resource.KindByName(key.Value)
	if !ok || key.Value != kind.Plural {
		suggestion := resource.SuggestionSuffix(key.Value, "the kinds are", kindPlurals())
		if list.Anchor != "" && resource.ClosestMatch(key.Value, kindPlurals()) == "" {
			suggestion += "; a key that only holds an anchor must begin with x-"
		}
		l.recordErrorAt(key.Line, "%q is not a kind of resource%s", key.Value, suggestion)
		return
	}

	switch {
	case isNull(list): // an empty list
	case list.Kind != yaml.SequenceNode:
		l.recordErrorAt(list.Line, "%s must be a list", key.Value)
	default:
		for _, item := range list.Content {
			l.loadResource(kind, item)
			l.itemCount++
		}
	}
	l.kinds[kind.Name] = true
}

// fileSuffix ends the name of a key that gives a field's content as the path of a file.
const fileSuffix = "File"

// fieldOfKey returns the field that a key of a resource sets, such as payload for payloadFile. The original DGate calls
// that key payload_file.
func fieldOfKey(key string) string {
	return strings.TrimSuffix(strings.TrimSuffix(key, fileSuffix), "_file")
}

// loadResource decodes and validates one resource, and adds it to l.resources.
func (l *loader) loadResource(kind *resource.Kind, item *yaml.Node) {
	item = resolveAlias(item)
	if item.Kind != yaml.MappingNode {
		l.recordErrorAt(item.Line, "a %s must be a mapping from fields to values", kind.Name)
		return
	}
	if l.reader.NameResources {
		defer l.nameResourceInErrors(kind, item, len(l.errs))
	}

	// Splicing comes first, so that everything below sees a shared step as if it were written in place.
	node, err := l.converter.spliceSteps(item)
	if err != nil {
		l.addError(item.Line, kind.Name, err)
		return
	}
	fields, err := l.convertFields(kind, node)
	if err != nil {
		l.addError(node.Line, kind.Name, err)
		return
	}
	fields, payload, ok := l.readPayloadFile(kind, node, fields)
	if !ok {
		return
	}

	l.unexpanded = nil
	l.misread = nil
	l.templates = nil
	if fields, ok = l.expandPlaceholders(kind, node, fields); !ok {
		return
	}

	fields, l.fromEdition = l.edition.addDefaults(kind, fields)
	l.omitsEdition = kind.Name == "module" && resource.OmitsEdition(encodeObject(fields))

	// Without LookupEnv, variables stay unexpanded. The fields that have them may not decode, so they are set aside.
	var undecoded []byte
	if l.reader.LookupEnv == nil {
		fields, undecoded = withoutVariables(kind, fields)
	}

	obj, err := l.decodeResource(kind, fields, payload)
	if err != nil {
		l.reportInvalid(kind, node, err)
		// A variable that stayed as text may be the cause, so report those too.
		for _, cause := range l.unexpanded.Unique() {
			l.recordErrorAt(lineOfKey(node, cause.Field), "%s: %s", kind.Name, cause.Message)
		}
		return
	}
	l.addResource(obj, node.Line, payload, undecoded)
	l.defects = append(l.defects, l.misread.AttributedTo(obj.Key())...)
	l.findDroppedMarks(obj.Key(), node)
	l.findJoinedDirectives(obj.Key(), node)
}

// decodeResource turns fields into a resource with its namespace and the code of payload, if there is such a file. It
// validates the resource unless variables stay unexpanded.
func (l *loader) decodeResource(kind *resource.Kind, fields []member, payload payloadFile) (resource.Object, error) {
	obj, err := resource.Decode(kind, encodeObject(fields), resource.StrictInFile)
	if err != nil {
		return nil, err
	}
	if m, ok := obj.(*resource.Module); ok && payload.path != "" {
		m.Payload = payload.code
	}
	l.assignNamespace(kind, obj, fields)

	if l.reader.LookupEnv == nil {
		return obj, nil
	}
	return obj, obj.Validate()
}

// addResource adds the current resource, which begins at line, to the results, unless it is defined already. undecoded
// has the fields that were set aside.
func (l *loader) addResource(obj resource.Object, line int, payload payloadFile, undecoded []byte) {
	key := obj.Key()
	mayShare := l.reader.AllowSeveralProjects && key.Kind == "namespace" // see [loader.dedupeSharedNamespaces]
	if first, ok := l.firstPlaceByKey[key]; ok && !mayShare {
		l.recordErrorAt(line, "%s is already defined at %s", key, first)
		return
	}

	place := fmt.Sprintf("%s:%d", l.file, line)
	l.firstPlaceByKey[key] = place
	l.resources = append(l.resources, Resource{
		Object:          obj,
		Place:           place,
		File:            payload.path,
		Templates:       l.templates,
		OmitsEdition:    l.omitsEdition,
		itemIndex:       l.itemCount,
		undecodedFields: undecoded,
		edition:         l.edition,
		fromEdition:     l.fromEdition,
	})

	l.warnings = append(l.warnings, l.unexpanded.Unique().AttributedTo(key)...)
	if m, ok := obj.(*resource.Module); ok && payload.path != "" {
		payload.module = m
		l.payloadFiles = append(l.payloadFiles, payload)
	}
}

// readPayloadFile reads the file that a key such as payloadFile names, relative to the resource file. It returns fields
// with that key replaced by the field itself, and the file as src, which is zero if there is no such key. ok is false
// if it has recorded an error.
func (l *loader) readPayloadFile(
	kind *resource.Kind, node *yaml.Node, fields []member,
) (_ []member, src payloadFile, ok bool) {
	for _, f := range kind.Fields {
		i := slices.IndexFunc(fields, func(m member) bool { return m.name != f.Name && fieldOfKey(m.name) == f.Name })
		if i < 0 || f.Type != "bytes" {
			continue
		}
		m := &fields[i]
		name, isString := m.stringValue()
		if !isString {
			continue
		}

		line := lineOfKey(node, m.name)
		if memberOf(fields, f.Name) != nil {
			l.recordErrorAt(line, "%s: %s and %s are given; one is enough", kind.Name, f.Name, m.name)
			return nil, src, false
		}
		path, data, err := l.readDependency(name, kind.MaxBody)
		if err != nil {
			l.recordErrorAt(line, "%s: %s: %w", kind.Name, m.name, err)
			return nil, src, false
		}

		src = payloadFile{path: path, code: data, field: m.name, file: l.file, line: line}
		// The field gets only the first byte. decodeResource sets the whole code, which is slow to pass through JSON.
		m.name = f.Name
		m.value = mustMarshalJSON(data[:min(len(data), 1)])
	}
	return fields, src, true
}

// readDependency reads a file of at most limit bytes that the current file names, and passes its path to
// [Reader.OnDependency]. An uploaded file cannot name others.
func (l *loader) readDependency(name string, limit int64) (path string, data []byte, err error) {
	if l.reader.isUpload {
		return "", nil, errUploaded
	}

	path = name
	if !filepath.IsAbs(name) {
		path = filepath.Join(l.dir, name)
	}
	if l.reader.OnDependency != nil {
		l.reader.OnDependency(path)
	}
	data, err = readText(path, limit)
	return path, data, err
}

// withMember sets a member, in place of any with the same name.
func withMember(fields []member, m member) []member {
	if old := memberOf(fields, m.name); old != nil {
		*old = m
		return fields
	}
	return append(fields, m)
}

// convertFields converts a mapping to the fields of a resource. It keeps unknown fields, which decoding reports.
func (l *loader) convertFields(kind *resource.Kind, node *yaml.Node) ([]member, error) {
	entries, err := l.converter.mappingEntries(node)
	if err != nil {
		return nil, err
	}

	fields := make([]member, len(entries))
	for i, e := range entries {
		if err := json.Unmarshal([]byte(e.name), &fields[i].name); err != nil {
			return nil, err
		}

		f, ok := kind.FieldByName(fields[i].name)
		if !ok {
			f = new(resource.Field) // an unknown field has no type to convert to
		}
		if fields[i].name == literalKey { // it turns off placeholders, and is no field of the kind
			f = &resource.Field{Type: "bool"}
		}
		if fields[i].value, err = l.converter.fieldToJSON(f, e.value); err != nil {
			return nil, err
		}
	}
	return fields, nil
}

// nameResourceInErrors adds the name of a resource to the errors from the index first on, unless it has none.
func (l *loader) nameResourceInErrors(kind *resource.Kind, item *yaml.Node, first int) {
	_, name := childNode(item, "name")
	if name == nil || name.Kind != yaml.ScalarNode {
		return
	}

	for _, e := range l.errs[first:] {
		e.Err = fmt.Errorf("%w (in %s %q)", e.Err, kind.Name, name.Value)
	}
}

// reportInvalid records the validation errors of a resource, each at the line of its field.
func (l *loader) reportInvalid(kind *resource.Kind, node *yaml.Node, err error) {
	fields := resource.FieldErrors(err)
	if len(fields) == 0 {
		l.recordErrorAt(node.Line, "%s: %w", kind.Name, err)
	}
	for _, f := range fields {
		advice := ""
		if f.Field == "payload" && f.WrongType { // it is not base64
			advice = "; write code into a file, and its name as payloadFile"
		}
		l.recordErrorAt(lineOfPath(kind, node, f.Field), "%s: %w%s", kind.Name, f, advice)
	}
}

// readText reads the text of a file of at most limit bytes.
func readText(path string, limit int64) ([]byte, error) {
	data, err := readBytes(path, limit)
	if err != nil {
		return nil, err
	}
	return text.DecodeToUTF8(data)
}

// readBytes reads a file of at most limit bytes.
func readBytes(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) && strings.Contains(path, `\`) && filepath.Separator == '/' {
		return nil, fmt.Errorf("%w; write / between folders, which Windows understands too", err)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	return readLimited(path, f, limit)
}

// readAll reads and decodes a text of at most limit bytes. name is for the error.
func readAll(name string, from io.Reader, limit int64) ([]byte, error) {
	data, err := readLimited(name, from, limit)
	if err != nil {
		return nil, err
	}
	return text.DecodeToUTF8(data)
}

// readLimited reads at most limit bytes. name is for the error.
func readLimited(name string, from io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(from, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	return data, nil
}

// kindPlurals returns the plural names of all kinds, which are the top-level keys of a resource file.
func kindPlurals() []string {
	names := make([]string, len(resource.AllKinds))
	for i, k := range resource.AllKinds {
		names[i] = k.Plural
	}
	return names
}

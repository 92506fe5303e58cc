package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// input holds the fields of a resource that the arguments of one command give.
type input struct {
	kind        *resource.Kind
	fieldValues map[string]json.RawMessage // by field name
	pairs       []keyValuePair             // as they were typed
	npmBundled  bool                       // whether npm packages were bundled into the code of a file
}

// readInput parses arguments that may set the allowed fields. A positional argument is the value of the last key field,
// which is the resource's name or ID.
func (s *commands) readInput(kind *resource.Kind, args []string, allowed []string) (*input, error) {
	pairs, positional, err := parseArgs(args)
	if err != nil {
		return nil, err
	}

	keys := kind.KeyFields()
	nameField := keys[len(keys)-1]
	// The first positional argument is taken as the name. The exception is a command line such as "name=a b", where it
	// follows another name: b is then reported as an unexpected argument, and not as a second name.
	startsWithPositional := len(positional) > 0 && positional[0] == args[0]
	mayBeName := len(positional) > 0 && slices.Contains(allowed, nameField)
	if mayBeName && (startsWithPositional || !setsOtherValue(kind, pairs, nameField, positional[0])) {
		pairs = append(pairs, keyValuePair{key: nameField, op: asText, value: positional[0]})
		positional = positional[1:]
	}
	if len(positional) > 0 {
		return nil, fmt.Errorf("input error: unexpected argument %q; values are given as key=value", positional[0])
	}

	if s.Flags.Namespace != "" && slices.Contains(allowed, "namespace") {
		pairs = append(pairs, keyValuePair{key: "namespace", op: asText, value: s.Flags.Namespace})
	}
	return s.readPairs(kind, pairs, allowed)
}

// setsOtherValue reports whether one of the pairs sets field to something other than value.
func setsOtherValue(kind *resource.Kind, pairs []keyValuePair, field, value string) bool {
	return slices.ContainsFunc(pairs, func(p keyValuePair) bool {
		f, ok := kind.FieldByName(p.key)
		return ok && f.Name == field && p.value != value
	})
}

// readPairs converts pairs to fields. It rejects keys that are not allowed, and a field that gets two different values.
func (s *commands) readPairs(kind *resource.Kind, pairs []keyValuePair, allowed []string) (*input, error) {
	in := &input{kind: kind, fieldValues: map[string]json.RawMessage{}, pairs: pairs}
	var unknownKeys []string
	for _, p := range pairs {
		if kind.HasRetiredField(p.key) {
			continue
		}

		field, ok := kind.FieldByName(p.key)
		if !ok || !slices.Contains(allowed, field.Name) {
			unknownKeys = append(unknownKeys, p.key)
			continue
		}

		readFile := func(name string) ([]byte, error) { return s.readFieldFile(in, field, name) }
		value, err := fieldJSON(field, p, readFile)
		if err != nil {
			return nil, fmt.Errorf("%w%s", err, fileHint(field, p))
		}
		if given, ok := in.fieldValues[field.Name]; ok && !bytes.Equal(given, value) {
			return nil, fmt.Errorf("input error: %s is given twice", field.Name)
		}
		in.fieldValues[field.Name] = value
	}

	if len(unknownKeys) > 0 {
		return nil, fmt.Errorf(
			"input error: unused keys found - %s%s", strings.Join(unknownKeys, ", "), suggestKey(unknownKeys, allowed),
		)
	}

	for _, p := range pairs {
		setFieldFromFileExtension(in, p)
	}
	return in, nil
}

// suggestKey returns a hint with the allowed key that is closest to the first unknown one.
func suggestKey(unknownKeys, allowed []string) string {
	if len(allowed) == 0 {
		return ""
	}

	// A resource file has payloadFile, and the original DGate has payload_file.
	for _, field := range allowed {
		if unknownKeys[0] == field+"File" || unknownKeys[0] == field+"_file" {
			return "; to send a file: " + field + "@=<file>"
		}
	}
	return resource.FieldHint(unknownKeys[0], "the keys are", allowed)
}

// checkRequired returns an error that names those of the fields that were not given, if there are any.
func (in *input) checkRequired(fields []string) error {
	var missing []string
	for _, f := range fields {
		if _, ok := in.fieldValues[f]; !ok {
			missing = append(missing, f)
		}
	}
	if len(missing) > 0 {
		return errors.New("missing required keys: " + strings.Join(missing, ", "))
	}
	return nil
}

// checkOneNamespace returns an error if the input selects all namespaces instead of one.
func (in *input) checkOneNamespace() error {
	if in.kind.Scope != resource.Global && in.stringValue("namespace") == session.AllNamespaces {
		return session.ErrAllNamespaces
	}
	return nil
}

// maxHintValueLength is the longest value that an error repeats.
const maxHintValueLength = 100

// withFileHint adds advice to err if the user seems to have sent a file's name instead of its content, by writing
// payload=auth.ts or payload=@auth.ts for payload@=auth.ts.
func (in *input) withFileHint(err error) error {
	apiErr, ok := errors.AsType[*adminclient.Error](err)
	if !ok {
		return err
	}

	for _, p := range in.pairs {
		field, ok := in.kind.FieldByName(p.key)
		isAboutField := func(f *resource.FieldError) bool { return ok && f.Field == field.Name }
		if !slices.ContainsFunc(apiErr.Fields, isAboutField) {
			continue
		}
		if hint := fileHint(field, p); hint != "" {
			return fmt.Errorf("%w%s", err, hint)
		}
	}
	return err
}

// fileHint returns the end of the error for a rejected value that seems to name a file, or "".
func fileHint(field *resource.Field, p keyValuePair) string {
	name, hasAtSign := strings.CutPrefix(p.value, "@") // as for curl
	if p.op == asFile || name == "" || len(name) > maxHintValueLength {
		return ""
	}

	isTextForFile := p.op == asText && field.Type == "bytes"
	if !hasAtSign && !isTextForFile {
		return ""
	}

	if field.Secret { // the value may be the secret after all
		name = "<file>"
	}
	return "; to send a file: " + p.key + "@=" + name
}

// stringValue returns the value of a string field, or "" if it was not given.
func (in *input) stringValue(field string) string {
	var text string
	_ = json.Unmarshal(in.fieldValues[field], &text) // a value of another type is rejected later, with the whole object
	return text
}

// keyValues returns the values of the key fields, with the defaults for those that were not given.
func (in *input) keyValues() []string {
	var values []string
	for _, name := range in.kind.KeyFields() {
		value := in.stringValue(name)
		if field, ok := in.kind.FieldByName(name); value == "" && ok {
			value = field.Default
		}
		values = append(values, value)
	}
	return values
}

func (in *input) key() resource.Key { return in.kind.KeyOf(in.keyValues()...) }

// object returns the given fields as a JSON object, in the order in which the kind lists them.
func (in *input) object() json.RawMessage { return in.objectWithFallbacks(nil) }

// body returns the request body that stores the resource: the object, or the data of a document.
func (in *input) body() json.RawMessage {
	if in.kind.Scope == resource.InCollection {
		return in.fieldValues["data"]
	}
	return in.object()
}

// objectWithFallbacks is like object, but takes fields that were not given from fallbacks, whose values are JSON.
func (in *input) objectWithFallbacks(fallbacks map[string]string) json.RawMessage {
	var members []display.Member
	for _, f := range in.kind.Fields {
		if value, ok := in.fieldValues[f.Name]; ok {
			members = append(members, display.Member{Name: f.Name, Value: value})
		} else if text, ok := fallbacks[f.Name]; ok {
			members = append(members, display.Member{Name: f.Name, Value: json.RawMessage(text)})
		}
	}
	return display.ObjectOf(members)
}

// readCRLFile reads revocation lists in PEM or DER, for a request of at most maxBody bytes.
func (s *commands) readCRLFile(name string, maxBody int64) ([]byte, error) {
	content, err := s.ReadBytes(name, resource.MaxClientCRLFile)
	if err != nil {
		return nil, err
	}

	lists, err := resource.ClientCRLFromFile(content)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case int64(len(lists)) > maxBody: // the server would refuse the request before it could give advice
		return nil, fmt.Errorf("%s is too large; give this domain's clients their own CA, whose list is shorter", name)
	}
	return lists, nil
}

// readFieldFile reads the file of a key@=file pair. Source code is bundled with the npm packages that it imports,
// unless it comes from standard input.
func (s *commands) readFieldFile(in *input, field *resource.Field, name string) ([]byte, error) {
	if field.Name == "clientCRL" {
		return s.readCRLFile(name, in.kind.MaxBody)
	}

	content, err := s.ReadFile(name, in.kind.MaxBody)
	if err != nil || field != display.SourceField(in.kind) || name == "-" {
		return content, err
	}

	code, wasBundled, err := npm.File{Path: name, Code: content, MaxBundleSize: resource.MaxModuleSize}.Bundle()
	if err != nil || !wasBundled {
		return content, err
	}
	in.npmBundled = true
	return code, nil
}

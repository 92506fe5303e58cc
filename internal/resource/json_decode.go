package resource

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Mode says how strictly input is read.
type Mode uint8

// The modes of [Decode].
const (
	// Lenient ignores unknown fields and the case of field names, as the original DGate did.
	Lenient Mode = iota
	// Strict refuses unknown fields and names the nearest known one.
	Strict
	// StrictInFile is Strict for resource files. Its hints include payloadFile.
	StrictInFile
)

// Decode reads a resource of a kind from JSON. It reports every field that has the wrong type and, unless mode is
// Lenient, every unknown one, together with any other validation errors. A result without an error has not been
// validated yet. A missing namespace stays empty, and the caller decides what that means.
func Decode(kind *Kind, data []byte, mode Mode) (Object, error) {
	members, err := splitObject(data)
	if err != nil {
		return nil, err
	}

	obj := kind.New()
	d := objectDecoder{
		kind:            kind,
		mode:            mode,
		target:          reflect.ValueOf(obj).Elem(),
		isHandWritten:   !slices.ContainsFunc(members, func(m member) bool { return m.name == "version" }),
		spellingByField: map[string]string{},
	}
	var errs []error
	for _, m := range members {
		if err := d.decodeMember(m); err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) > 0 {
		errs = append(errs, d.remainingErrors(obj, errs)...)
		return nil, ValidationError(errors.Join(errs...))
	}

	// Responses show some fields of a route differently from how they are stored, so convert those back.
	if route, ok := obj.(*Route); ok && !d.isHandWritten {
		route.fromResponse(members)
	}
	// The original DGate's programs, whose input is read leniently, expect its API.
	if module, ok := obj.(*Module); ok && mode != Lenient && OmitsEdition(data) {
		module.Edition = DefaultEdition
	}
	return obj, nil
}

// objectDecoder fills one resource from the members of a JSON object.
type objectDecoder struct {
	kind   *Kind
	mode   Mode
	target reflect.Value // the struct of the resource
	// isHandWritten is false for input with a version, which is a response that a program sends back. In any other
	// input, durations need units.
	isHandWritten bool

	spellingByField map[string]string // the name or alias by which the input has given each field so far
	hasUnknown      bool              // whether a member was rejected as an unknown field
}

// decodeMember sets the field that m names, or returns why m is not acceptable.
func (d *objectDecoder) decodeMember(m member) error {
	if m.name == "project" && d.mode == StrictInFile && d.isHandWritten {
		return Invalid(m.name, "", "belongs at the top level of the file, beside the lists")
	}

	field := d.kind.findField(m.name, d.mode)
	if field == nil {
		if d.mode == Lenient || isMetadataField(m.name) || d.kind.HasRetiredField(m.name) {
			return nil
		}
		d.hasUnknown = true
		return Invalid(m.name, "", "is not a field of %s%s", d.kind.Name, unknownFieldHint(d.kind, m.name, d.mode))
	}

	if first := d.spellingByField[field.Name]; first != "" {
		return Invalid(m.name, "", "is given twice%s", aliasNote(first, m.name))
	}
	d.spellingByField[field.Name] = m.name
	return setField(d.target.FieldByIndex(field.index), field, m, d.isHandWritten)
}

// remainingErrors validates the part of an object that could be decoded, so that all errors are reported together. It
// skips the fields that errs already covers. It also skips a missing key field, which may still come from elsewhere,
// such as the URL, and any missing field if an unknown one may have been meant for it.
func (d *objectDecoder) remainingErrors(obj Object, errs []error) []error {
	reported := map[string]bool{}
	for _, e := range FieldErrors(errors.Join(errs...)) {
		if f := d.kind.findField(e.Field, Lenient); f != nil {
			reported[f.Name] = true
		}
	}

	var remaining []error
	for _, e := range FieldErrors(obj.Validate()) {
		// Reduce a path such as paths[0] to its top-level field.
		name := e.Field
		if i := strings.IndexAny(name, ".["); i > 0 {
			name = name[:i]
		}

		isMissing := d.spellingByField[name] == ""
		isExcusablyMissing := isMissing && (d.hasUnknown || slices.Contains(d.kind.KeyFields(), name))
		if !reported[name] && !isExcusablyMissing {
			remaining = append(remaining, e)
		}
	}
	return remaining
}

// DecodeStored reads what [Encode] wrote. It ignores unknown fields, which come from a newer release.
func DecodeStored(kind *Kind, data []byte) (Object, error) {
	obj := kind.New()
	if err := json.Unmarshal(data, obj); err != nil {
		return nil, fmt.Errorf("stored %s: %w", kind.Name, err)
	}

	obj.Metadata().Project = ProjectOf(data)
	if converter, ok := obj.(storageConverter); ok {
		if err := converter.fromStored(data); err != nil {
			return nil, fmt.Errorf("stored %s: %w", kind.Name, err)
		}
	}
	return obj, nil
}

// storageConverter is implemented by a resource whose stored JSON differs from the JSON that clients see.
type storageConverter interface {
	// toStored returns the value to encode for the store.
	toStored() any
	// fromStored corrects a resource that was decoded from its stored JSON as if that were the clients' form.
	fromStored(data []byte) error
}

// Encode returns the stored JSON of a resource: its fields and its project. Equal resources have equal bytes. Secret
// fields are written as they are.
func Encode(obj Object) ([]byte, error) {
	var fields any = obj
	if converter, ok := obj.(storageConverter); ok {
		fields = converter.toStored()
	}

	data, err := MarshalUnescaped(fields)
	if project := obj.Metadata().Project; project != "" && err == nil {
		data = append(data[:len(data)-1], ProjectJSONSuffix(project)...) // in place of the closing brace
	}
	return data, err
}

// EncodeRequest returns the JSON of a resource for a request to the admin API, with secret fields as they are. It adds
// a version, which tells [Decode] that even small numbers are nanoseconds.
func EncodeRequest(obj Object) ([]byte, error) {
	if route, ok := obj.(*Route); ok { // it has no durations
		return MarshalUnescaped(route.toRequest())
	}

	data, err := MarshalUnescaped(obj)
	if err != nil {
		return nil, err
	}
	return append(data[:len(data)-1], `,"version":0}`...), nil
}

// Marshal writes a resource as clients see it: its fields, secret ones redacted, then project, createdAt,
// updatedAt and version.
func Marshal(obj Object) ([]byte, error) {
	var shown any = redact(obj)
	if route, ok := obj.(*Route); ok {
		shown = route.toResponse()
	}
	data, err := MarshalUnescaped(shown)
	if err != nil {
		return nil, err
	}

	meta := obj.Metadata()
	metadataJSON, err := MarshalUnescaped(struct {
		Project   string    `json:"project,omitempty"`
		CreatedAt time.Time `json:"createdAt"`
		UpdatedAt time.Time `json:"updatedAt"`
		Version   uint64    `json:"version"`
	}{meta.Project, meta.CreatedAt.UTC(), meta.UpdatedAt.UTC(), meta.Version})
	if err != nil {
		return nil, err
	}

	// Merge the two objects into one.
	data = append(data[:len(data)-1], ',')
	return append(data, metadataJSON[1:]...), nil
}

// MarshalUnescaped is json.Marshal without the escapes that only matter inside HTML and JavaScript. So a field of raw
// JSON keeps the bytes of its canonical form.
func MarshalUnescaped(v any) ([]byte, error) {
	return jsonv2.Marshal(v, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))
}

// UnmarshalStrict decodes the first JSON value of data into the struct that to points to, and rejects unknown members.
func UnmarshalStrict(data []byte, to any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	return dec.Decode(to)
}

// member is one member of a JSON object.
type member struct {
	name  string
	value json.RawMessage
}

// splitObject returns the members of a JSON object in their order, including repeated ones. It rejects JSON that is
// nested too deeply.
func splitObject(data []byte) ([]member, error) {
	if !utf8.Valid(data) {
		return nil, bodyErrorf("it is not valid UTF-8")
	}
	if depthExceeds(data, maxDepth) {
		return nil, bodyErrorf("it is nested deeper than %d", maxDepth)
	}

	dec := json.NewDecoder(bytes.NewReader(data))
	start, err := dec.Token()
	if errors.Is(err, io.EOF) {
		return nil, bodyErrorf("it is empty; a JSON object is expected")
	}
	if err != nil {
		return nil, syntaxErrorIn(data)
	}
	if start != json.Delim('{') {
		return nil, bodyErrorf("a JSON object is expected")
	}

	members, err := readMembers(dec)
	if err != nil {
		return nil, syntaxErrorIn(data)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, bodyErrorf("unexpected data after the object, at byte %d", dec.InputOffset())
	}
	return members, nil
}

// readMembers reads the rest of an object after its opening brace, including the closing one.
func readMembers(dec *json.Decoder) ([]member, error) {
	var members []member
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return nil, err
		}
		var m member
		m.name, _ = name.(string) // the decoder accepts only strings as names
		if err := dec.Decode(&m.value); err != nil {
			return nil, err
		}
		members = append(members, m)
	}

	if _, err := dec.Token(); err != nil {
		return nil, err
	}
	return members, nil
}

// bodyErrorf returns the error for a body that is not one JSON object.
func bodyErrorf(format string, args ...any) error {
	return Errorf(BadRequest, "error unmarshalling body: "+format, args...)
}

// syntaxErrorIn returns the error for a body that does not begin with a valid JSON value. It reads that value at once,
// because a decoder that reads tokens does not tell which byte is wrong.
func syntaxErrorIn(data []byte) error {
	err := json.NewDecoder(bytes.NewReader(data)).Decode(new(json.RawMessage))
	if syntaxErr, ok := errors.AsType[*json.SyntaxError](err); ok {
		return bodyErrorf("%s at byte %d", err, syntaxErr.Offset-1) // Offset includes the offending byte
	}
	return bodyErrorf("unexpected end of input at byte %d", len(data))
}

// findField returns the field with a name or alias, or nil. In [Lenient] mode, it ignores case.
func (k *Kind) findField(name string, mode Mode) *Field {
	equal := func(a, b string) bool { return a == b }
	if mode == Lenient {
		equal = strings.EqualFold
	}

	for i := range k.Fields {
		f := &k.Fields[i]
		if equal(f.Name, name) ||
			slices.ContainsFunc(f.Aliases, func(alias string) bool { return equal(alias, name) }) {
			return f
		}
	}
	return nil
}

// FieldByName finds a field by its name or one of its other spellings.
func (k *Kind) FieldByName(name string) (*Field, bool) {
	f := k.findField(name, Strict)
	return f, f != nil
}

// isMetadataField reports whether name is a field that responses add. Input may have it, so that a response can be sent
// back.
func isMetadataField(name string) bool {
	return slices.Contains([]string{"project", "createdAt", "updatedAt", "version", PreserveHostMarker}, name)
}

// HasRetiredField reports whether name is a field that the kind no longer has. Input may have it, because the exports
// and programs of 0.12.0 write it. It has no effect, and is not stored.
func (k *Kind) HasRetiredField(name string) bool {
	return k.Name == "namespace" && (name == "strictPaths" || name == "strictGuards")
}

// aliasNote ends the message for a repeated field, by naming its first spelling if that was different.
func aliasNote(first, second string) string {
	if first == second {
		return ""
	}
	return ": it is the same as " + first
}

// setField decodes the value of m into target, the struct field that belongs to field. In hand-written input, a
// duration that is implausibly short needs a unit.
func setField(target reflect.Value, field *Field, m member, isHandWritten bool) error {
	if bytes.Equal(m.value, []byte("null")) && field.Type != "json" {
		return nil // absent: the default stays
	}

	value := m.value
	if err := json.Unmarshal(value, target.Addr().Interface()); err != nil {
		shown := string(value)
		if field.IsLargeOrSecret { // large or secret values are not repeated in errors
			shown = ""
		}
		expected := typeDescriptions[field.Type]
		if field.Name == "urls" && weightedURLs.Match(value) {
			expected += weightsHint
		}
		invalid := Invalid(m.name, shown, "must be %s", expected)
		invalid.WrongType = true
		return invalid
	}
	if isHandWritten && field.Type == "duration" {
		return CheckDurationUnit(m.name, m.value)
	}
	return nil
}

// weightedURLs matches JSON that pairs URLs with numbers, such as [{"url": "http://a", "weight": 3}].
var weightedURLs = regexp.MustCompile(`"\s*[:,]\s*\d|"weight"`)

// typeDescriptions describes the JSON of each field type, for error messages.
var typeDescriptions = map[string]string{
	"string":   "a string",
	"strings":  "a list of strings",
	"int":      "an integer",
	"ints":     "a list of integers",
	"bool":     "true or false",
	"duration": `a number of nanoseconds or a duration such as "50ms"`,
	"time":     "a time such as 2030-12-31T18:00:00Z, or a date",
	"bytes":    "base64 (standard alphabet, padded)",
	"json":     "JSON",
}

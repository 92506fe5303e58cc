package manifest

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// expandPlaceholders replaces the placeholders in a resource's fields: {env.NAME} with the value of a variable, and
// {file.PATH} with the text of a file. Secrets, keys and certificates, whose values never appear in errors, accept
// both. Other fields are visible to anyone who may read resources, so they accept only the variables that the operator
// has listed. ok is false if expandPlaceholders has recorded an error.
func (l *loader) expandPlaceholders(kind *resource.Kind, node *yaml.Node, fields []member) (_ []member, ok bool) {
	isLiteral := false
	if m := memberOf(fields, literalKey); m != nil {
		if json.Unmarshal(m.value, &isLiteral) != nil {
			l.recordErrorAt(lineOfKey(node, literalKey), "%s: %s must be true or false", kind.Name, literalKey)
			return nil, false
		}
		fields = withoutMember(fields, literalKey)
	}

	if l.reader.LookupEnv == nil { // placeholders are not to be expanded
		return fields, true
	}
	if kind.IsCredential && !isLiteral {
		l.notePlainCredentials(kind, node, fields)
	}
	return l.expandFields(kind, node, fields, isLiteral)
}

// expandFields does the work of expandPlaceholders, and modifies fields. With isLiteral, it expands only secrets, keys
// and certificates.
func (l *loader) expandFields(
	kind *resource.Kind,
	node *yaml.Node,
	fields []member,
	isLiteral bool,
) (_ []member, ok bool) {
	ok = true
	var fieldsWithoutValue []*resource.Field
	for i := range fields {
		f, known := kind.FieldByName(fields[i].name)
		if !known || !takesPlaceholders(f) {
			continue
		}
		if isLiteral && !acceptsSecretPlaceholders(f) {
			continue
		}

		missingBefore := len(l.placeholdersWithoutValue)
		value, err := l.expandField(f, fields[i].value)
		if err != nil {
			l.recordErrorAt(lineOfKey(node, fields[i].name), "%s: %s: %w", kind.Name, f.Name, err)
			ok = false
		}
		if len(l.placeholdersWithoutValue) > missingBefore {
			fieldsWithoutValue = append(fieldsWithoutValue, f)
		}

		l.recordUnexpandedValue(f, fields[i].value, value)
		fields[i].value = value
	}
	return replaceMissingValues(kind, fields, fieldsWithoutValue), ok
}

// literalKey is the key of a resource that turns off placeholders, except in secrets, keys and certificates.
// In a project, it also allows the text of a credential to be in the file.
const literalKey = "literal"

func takesPlaceholders(f *resource.Field) bool { return f.Type != "bytes" }

// acceptsSecretPlaceholders reports whether a field accepts any variable, and also files.
func acceptsSecretPlaceholders(f *resource.Field) bool {
	return f.IsLargeOrSecret && f.Type == "string"
}

// replaceMissingValues makes a resource valid although some of its fields have placeholders without a value. It redacts
// such a secret, drops such a certificate together with its key, drops such a revocation list, and
// makes up such a client CA.
func replaceMissingValues(kind *resource.Kind, fields []member, fieldsWithoutValue []*resource.Field) []member {
	if _, hashed := kind.FieldByName("hash"); hashed {
		return fields // a stand-in is a valid key or token
	}

	for _, f := range fieldsWithoutValue {
		switch {
		case f.Secret && memberOf(fields, f.Name) != nil:
			fields = withMember(fields, member{name: f.Name, value: mustMarshalJSON(resource.Redacted)})
		case f.Name == "cert" && memberOf(fields, "key") != nil: // without a key it is an error either way
			fields = withoutMember(withoutMember(fields, "cert"), "key")
		case f.Name == "clientCA":
			fields = withMember(fields, member{name: f.Name, value: mustMarshalJSON(standInCA())})
			fields = withoutMember(fields, "clientCRL") // the stand-in has not signed it
		case f.Name == "clientCRL":
			fields = withoutMember(fields, f.Name)
		}
	}
	return fields
}

// expandField replaces the placeholders in the value of a field. It leaves a value of the wrong type for decoding to
// reject.
func (l *loader) expandField(f *resource.Field, value json.RawMessage) (json.RawMessage, error) {
	switch {
	case !acceptsSecretPlaceholders(f) && !envPlaceholderStart.Match(value):
		return value, nil
	case f.Type == "json":
		// Use a copy that is not marked as large or secret, because anyone who reads resources sees steps and data.
		f = &resource.Field{Name: f.Name, Type: f.Type}
		if f.Name == useField || f.Name == "split" {
			return l.expandList(f, value)
		}
		return l.expandJSON(f, value)
	case f.Type == "strings", f.Type == "ints":
		return l.expandList(f, value)
	}
	return l.expandScalar(f, value)
}

// placeholderPattern matches what is replaced in large or secret fields, whose values are never shown, and
// variablePattern what is replaced in all others. Their groups are the source and the name.
var (
	placeholderPattern = regexp.MustCompile(`\{(env|file)\.([^{}]*)\}`)
	variablePattern    = regexp.MustCompile(`\{(env)\.([^{}]*)\}`)
)

// envPlaceholderStart matches JSON that may contain a variable, also as the key of an object: see [stepToken].
var envPlaceholderStart = regexp.MustCompile(`\{"?env\.`)

// foreignPlaceholder matches the placeholders of other programs: the shell and Docker, a Caddyfile, Caddy, and Helm.
var foreignPlaceholder = regexp.MustCompile(`\$\{\w+\}|\{\$\w+(:[^{}]*)?\}|^\{[a-z_]+\.[^{}\s]+\}$|^\{\{.*\}\}$`)

// expandString replaces the placeholders in one string of the field f. It returns the first error. A large or secret
// field, whose value is never shown, accepts files as well as variables. With [Reader.AllowMissingSecrets], a
// placeholder without a value in such a field gets a made-up one, and is noted in l.placeholdersWithoutValue.
func (l *loader) expandString(f *resource.Field, text string) (string, error) {
	pattern := variablePattern
	if f.IsLargeOrSecret {
		pattern = placeholderPattern
	}
	if f.IsLargeOrSecret && foreignPlaceholder.MatchString(pattern.ReplaceAllString(text, "")) {
		return "", errors.New(
			"unsupported placeholder; use {env.NAME} or {file.PATH}, whose values may contain any text",
		)
	}

	isCertificate := f.Name == "cert" || f.Name == "clientCA" || f.Name == "clientCRL"
	neededCertificate := isCertificate && l.reader.RequireCertificates
	optional := f.IsLargeOrSecret && l.reader.AllowMissingSecrets && !neededCertificate

	var firstErr error
	expanded := pattern.ReplaceAllStringFunc(text, func(placeholder string) string {
		parts := pattern.FindStringSubmatch(placeholder)
		source, name := parts[1], parts[2]
		value, err := l.resolvePlaceholder(f, source, name)

		hasNoValue := errors.Is(err, errUnset) || errors.Is(err, errEmpty) || errors.Is(err, fs.ErrNotExist)
		if optional && hasNoValue {
			l.placeholdersWithoutValue = append(l.placeholdersWithoutValue, placeholder)
			return standInValue(err)
		}

		firstErr = cmp.Or(firstErr, err)
		return value
	})
	if firstErr != nil {
		return "", firstErr
	}
	return expanded, nil
}

var (
	errUnset = errors.New("is not set")
	errEmpty = errors.New("is empty")
)

// VariableError is the error for an environment variable that is not set, or is empty.
type VariableError struct {
	Name string
	Err  error // which of the two it is
}

func (e *VariableError) Error() string {
	return fmt.Sprintf("the environment variable %s %v", e.Name, e.Err)
}

// Unwrap returns the cause.
func (e *VariableError) Unwrap() error { return e.Err }

// standInValue returns a made-up value for the variable or file that an error names. Each gets a different one, because
// keys must be unique.
func standInValue(missing error) string {
	sum := sha256.Sum256([]byte(missing.Error()))
	return hex.EncodeToString(sum[:])
}

// resolvePlaceholder returns the value of {source.name} in the field f. It fails if the variable or file is missing or
// empty. The error has only the name, never the value.
func (l *loader) resolvePlaceholder(f *resource.Field, source, name string) (string, error) {
	// In free text, a variable that the operator has not allowed stays as it is written, instead of being an error. An
	// upload is a file that was sent to the admin API, and can read no variables or files.
	isData := f.Type == "json" && f.Name != useField
	isFreeText := isData || (!l.reader.isUpload && (f.Name == "tags" || f.Name == useField))
	bareName, isList := strings.CutSuffix(name, listSuffix) // as in {env.ORIGINS...}
	_, isPublic := l.reader.publicValues[bareName]

	switch {
	case isFreeText && !isList && !l.allowsVariable(name):
		l.warnOfUnexpandedVariable(f, name)
		return "{env." + name + "}", nil
	case l.reader.isUpload:
		return "", fmt.Errorf("{%s.%s}: %w", source, name, errUploaded)
	case source == "file":
		return l.readPlaceholderFile(f, name)
	case !f.IsLargeOrSecret && !l.allowsVariable(name): // only a field whose value is never shown may use any variable
		return "", l.refuseVariable(bareName)
	case f.Secret && isPublic:
		return "", fmt.Errorf(
			"%s is a secret, but %s is public; move it to the shell or --envfile", bareName, l.reader.publicFile,
		)
	case isList:
		return "", fmt.Errorf("{env.%s} is a list, but a single value is needed here; write {env.%s}", name, bareName)
	}

	value, set := l.reader.LookupEnv(name)
	if !set {
		return "", cmp.Or[error](l.reader.EnvFaults.Check(name), &VariableError{Name: name, Err: errUnset})
	}
	if value == "" {
		return "", &VariableError{Name: name, Err: errEmpty}
	}
	if fault := l.reader.EnvFaults[name]; fault != nil && fault.IsMisreadAs(value) {
		l.misread.Add(lint.Defect, f.Name, "%s would be wrong: %v; then restart Caddy", f.Name, fault)
	}
	return value, nil
}

// readPlaceholderFile returns the value of {file.name} in the field f: the file's text without a final line break. A
// relative name is resolved against l.dir.
func (l *loader) readPlaceholderFile(f *resource.Field, name string) (string, error) {
	subject := "the file " + name
	if !filepath.IsAbs(name) {
		name = filepath.Join(l.dir, name)
	}
	if l.reader.OnDependency != nil {
		l.reader.OnDependency(name)
	}

	data, err := readFieldFile(f, name)
	if err != nil {
		return "", err
	}
	value := strings.TrimSuffix(strings.TrimSuffix(string(data), "\n"), "\r")
	if value == "" {
		return "", fmt.Errorf("%s %w", subject, errEmpty)
	}
	return value, nil
}

// readFieldFile returns the text that a file has for the field f.
func readFieldFile(f *resource.Field, path string) ([]byte, error) {
	if f.Name != "clientCRL" {
		return readText(path, resource.MaxSecretSize+2) // leaves room for a final \r\n
	}

	data, err := readBytes(path, resource.MaxClientCRLFile)
	if err != nil {
		return nil, err
	}
	return resource.ClientCRLFromFile(data)
}

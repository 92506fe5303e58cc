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
)

// expand replaces the placeholders in a resource's fields: {env.NAME} with the value of a variable, and {file.PATH}
// with the text of a file. Secrets, keys and certificates, whose values never appear in errors, accept both. Other
// fields are visible to anyone who may read resources, so they accept only the variables that the operator has listed.
func (l *loader) expand(kind *resource.Kind, node *yaml.Node, fields []member) (_ []member, ok bool) {
	literal := false
	if m := memberOf(fields, literalKey); m != nil {
		if json.Unmarshal(m.value, &literal) != nil {
			l.fail(lineOf(node, literalKey), "%s: %s must be true or false", kind.Name, literalKey)
			return nil, false
		}
		fields = without(fields, literalKey)
	}
	if l.reader.Env == nil {
		return fields, true
	}
	if kind.Credential && !literal {
		l.notePlainCredentials(kind, node, fields)
	}
	ok = true
	var unknown []*resource.Field
	for i := range fields {
		f, known := kind.FieldByName(fields[i].name)
		if !known || !takesPlaceholders(f) {
			continue
		}
		if literal && !takesSecrets(f) {
			continue
		}
		missing := len(l.missing)
		value, err := l.fill(f, fields[i].value)
		if err != nil {
			l.fail(lineOf(node, fields[i].name), "%s: %s: %w", kind.Name, f.Name, err)
			ok = false
		}
		if len(l.missing) > missing {
			unknown = append(unknown, f)
		}
		l.noteTemplate(f, fields[i].value, value)
		fields[i].value = value
	}
	return withoutValues(kind, fields, unknown), ok
}

// literalKey is the key of a resource that turns off placeholders, except in secrets, keys and certificates.
// In a project, it also allows the text of a credential to be in the file.
const literalKey = "literal"

func takesPlaceholders(f *resource.Field) bool { return f.Type != "bytes" }

// takesSecrets reports whether a field takes any variable, and files.
func takesSecrets(f *resource.Field) bool { return f.Quiet && f.Type == "string" }

// withoutValues makes a resource valid although the values of some fields are unknown.
func withoutValues(kind *resource.Kind, fields []member, unknown []*resource.Field) []member {
	if _, hashed := kind.FieldByName("hash"); hashed {
		return fields // a stand-in is a valid key or token
	}
	for _, f := range unknown {
		switch {
		case f.Secret && memberOf(fields, f.Name) != nil:
			fields = with(fields, member{f.Name, jsonOf(resource.Redacted)})
		case f.Name == "cert" && memberOf(fields, "key") != nil: // without a key it is an error either way
			fields = without(without(fields, "cert"), "key")
		}
	}
	return fields
}

// fill replaces the placeholders in the value of a field. A value of the wrong type is for others to refuse.
func (l *loader) fill(f *resource.Field, value json.RawMessage) (json.RawMessage, error) {
	switch {
	case !takesSecrets(f) && !variableStart.Match(value):
		return value, nil
	case f.Type == "json":
		// The copy is not Quiet, because anyone who reads resources sees steps and data.
		f = &resource.Field{Name: f.Name, Type: f.Type}
		if f.Name == useField || f.Name == "split" {
			return l.fillList(f, value)
		}
		return l.fillJSON(f, value)
	case f.Type == "strings", f.Type == "ints":
		return l.fillList(f, value)
	}
	return l.fillScalar(f, value)
}

// What we replace: in fields that errors do not repeat, and in others.
var (
	placeholderPattern = regexp.MustCompile(`\{(env|file)\.([^{}]*)\}`)
	variable           = regexp.MustCompile(`\{(env)\.([^{}]*)\}`)
)

// variableStart matches JSON that may contain a variable, also as the key of an object: see [stepToken].
var variableStart = regexp.MustCompile(`\{"?env\.`)

// strange finds what other programs replace: the shell and Docker, a Caddyfile, Caddy, Helm.
var strange = regexp.MustCompile(`\$\{\w+\}|\{\$\w+(:[^{}]*)?\}|^\{[a-z_]+\.[^{}\s]+\}$|^\{\{.*\}\}$`)

func (l *loader) fillText(f *resource.Field, text string) (string, error) {
	known := variable
	if f.Quiet {
		known = placeholderPattern
	}
	if f.Quiet && strange.MatchString(known.ReplaceAllString(text, "")) {
		return "", errors.New(
			"unsupported placeholder; use {env.NAME} or {file.PATH}, whose values may contain any text",
		)
	}
	var first error
	filled := known.ReplaceAllStringFunc(text, func(found string) string {
		parts := known.FindStringSubmatch(found)
		value, err := l.valueOf(f, parts[1], parts[2])
		neededCertificate := f.Name == "cert" && l.reader.NeedsCertificates
		optional := f.Quiet && l.reader.WithoutSecrets && !neededCertificate
		hasNoValue := errors.Is(err, errUnset) || errors.Is(err, errEmpty) || errors.Is(err, fs.ErrNotExist)
		if optional && hasNoValue {
			l.missing = append(l.missing, found)
			return standIn(err)
		}
		first = cmp.Or(first, err)
		return value
	})
	if first != nil {
		return "", first
	}
	return filled, nil
}

var (
	errUnset = errors.New("is not set")
	errEmpty = errors.New("is empty")
)

// standIn returns a value for the variable or file that an error names. Each gets another one, as keys must.
func standIn(missing error) string {
	sum := sha256.Sum256([]byte(missing.Error()))
	return hex.EncodeToString(sum[:])
}

// valueOf fails if a variable or file is missing or empty. The error has its name only.
func (l *loader) valueOf(f *resource.Field, source, name string) (string, error) {
	var value string
	what := "the environment variable " + name
	isData := f.Type == "json" && f.Name != useField
	freeText := isData || (!l.reader.uploaded && (f.Name == "tags" || f.Name == useField))
	bare, isList := strings.CutSuffix(name, listSuffix)
	switch {
	case freeText && !isList && !l.allows(name):
		l.keepAsText(f, name)
		return "{env." + name + "}", nil
	case l.reader.uploaded:
		return "", fmt.Errorf("{%s.%s}: %w", source, name, errUploaded)
	case source == "file":
		what = "the file " + name
		if !filepath.IsAbs(name) {
			name = filepath.Join(l.dir, name)
		}
		if l.reader.Watch != nil {
			l.reader.Watch(name)
		}
		data, err := readText(name, resource.MaxSecretSize+2)
		if err != nil {
			return "", err
		}
		value = strings.TrimSuffix(strings.TrimSuffix(string(data), "\n"), "\r")
	case !f.Quiet && !l.allows(name):
		return "", notAllowed(bare)
	case isList:
		return "", fmt.Errorf("{env.%s} is a list, but a single value is needed here; write {env.%s}", name, bare)
	default:
		var set bool
		value, set = l.reader.Env(name)
		if !set {
			return "", fmt.Errorf("%s %w", what, errUnset)
		}
	}
	if value == "" {
		return "", fmt.Errorf("%s %w", what, errEmpty)
	}
	return value, nil
}

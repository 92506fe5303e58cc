package resource

import (
	"errors"
	"reflect"
	"strings"
	"unicode/utf8"
)

var secretKind = Kind{
	Name: "secret", Plural: "secrets", Aliases: []string{"sec"}, Scope: InNamespace, IsCredential: true,
	MaxBody: defaultMaxBody,
	Help:    "An encrypted value that only modules, policies and services in its namespace can use.",
	New:     func() Object { return new(Secret) },
	Examples: map[string][]string{
		"create": {"api-key data@=key.txt", "api-key data@=- < key.txt"},
		"set":    {"api-key data@=key.txt"},
	},
	Stage: StageFirst, AlwaysCopiedToTestRuns: true,
}

// MaxSecretSize bounds the data of a secret, in bytes.
const MaxSecretSize = 64 << 10

// Redacted replaces the value of a secret field in output. In input, it means that the stored value is kept.
const Redacted = "**redacted**"

// Secret is a value that modules can read. Its fields are described by their help tags. Package change encrypts Data
// before it is stored.
type Secret struct {
	Name      string   `json:"name" dgate:"required" help:"Name of the secret."`
	Namespace string   `json:"namespace" dgate:"default=default" help:"Namespace of the secret."`
	Data      string   `json:"data" dgate:"required,secret" help:"The value, up to 64 KiB. Returned as **redacted**; sending that back keeps the stored value."`
	Tags      []string `json:"tags,omitempty" help:"Free-form labels, visible to modules."`
	Meta      `json:"-"`
}

// Key implements [Object].
func (s *Secret) Key() Key { return Key{Kind: "secret", Namespace: s.Namespace, Name: s.Name} }

// SetKey implements [Object].
func (s *Secret) SetKey(k Key) { s.Namespace, s.Name = k.Namespace, k.Name }

// Validate implements [Object].
func (s *Secret) Validate() error {
	s.Tags = withoutDuplicates(s.Tags)
	errs := checkNameNamespaceAndTags(s.Name, s.Namespace, s.Tags)
	switch {
	case s.Data == "":
		errs = append(errs, Invalid("data", "", "is required"))
	case strings.ContainsRune(s.Data, utf8.RuneError):
		errs = append(errs, Invalid(
			"data", "", "contains U+FFFD, the replacement for invalid UTF-8; encode binary data as base64",
		))
	case len(s.Data) > MaxSecretSize:
		errs = append(errs, Invalid("data", "", "must not be larger than %d bytes", MaxSecretSize))
	}
	return errors.Join(errs...)
}

// References implements [Object].
func (s *Secret) References() []Reference { return []Reference{namespaceRef(s.Namespace)} }

// SecretField is a field of a resource whose value is encrypted at rest, and never returned to clients.
type SecretField struct {
	// Name is the JSON name of the field.
	Name string
	// Value points to the field in the object.
	Value *string
}

// SecretFields lists the secret fields of an object.
func SecretFields(obj Object) []SecretField {
	var fields []SecretField
	for _, f := range MustKind(obj.Key().Kind).Fields {
		if f.Secret {
			value := reflect.ValueOf(obj).Elem().FieldByIndex(f.index).Addr().Interface().(*string)
			fields = append(fields, SecretField{Name: f.Name, Value: value})
		}
	}
	return fields
}

// Clone returns a shallow copy of an object. Its slices are shared with the original.
func Clone(obj Object) Object {
	original := reflect.ValueOf(obj).Elem()
	clone := reflect.New(original.Type())
	clone.Elem().Set(original)
	return clone.Interface().(Object)
}

// redact returns obj with [Redacted] in its non-empty secret fields. It does not modify obj.
func redact(obj Object) Object {
	if len(SecretFields(obj)) == 0 {
		return obj
	}
	obj = Clone(obj)
	for _, f := range SecretFields(obj) {
		if *f.Value != "" {
			*f.Value = Redacted
		}
	}
	return obj
}

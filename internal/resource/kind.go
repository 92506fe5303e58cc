package resource

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Scope says what a name must be unique in.
type Scope uint8

// The scopes of kinds.
const (
	// Global names are unique in the whole store.
	Global Scope = iota
	// InNamespace names are unique in their namespace, which must exist.
	InNamespace
	// InCollection ids are unique in their collection, which must exist. In a [Key], the name is
	// that of the collection, a slash and the id.
	InCollection
)

// Stage orders the kinds when a change is too large for one transaction and is sent in parts.
type Stage int

// The stages. Kinds without one are sent between StageFirst and StageBulk.
const (
	// StageFirst is for kinds that any resource or policy may need.
	StageFirst Stage = iota + 1
	// StageBulk is for numerous kinds that no kind of an earlier stage refers to.
	StageBulk
	// StageLast is for numerous kinds that nothing refers to, so that their deletions can be split, too.
	StageLast
)

// DefaultNamespace is the namespace of resources that name none. It exists from the start.
const DefaultNamespace = "default"

// Kind describes one kind of resource. Everything that handles resources derives from it.
type Kind struct {
	// Name is the singular, lower-case noun used in paths, commands and errors.
	Name string
	// Plural is used in listings, and in messages such as "routes still linked".
	Plural string
	// Aliases are shorter nouns for the command line.
	Aliases []string

	// Scope says where the name of a resource must be unique.
	Scope Scope
	// AffectsRouting is set for the kinds from which the gateway builds its routing table.
	AffectsRouting bool
	// IsCredential is set for kinds that grant access. A revoked resource of such a kind must not come back by
	// accident.
	IsCredential bool
	// Level is the feature level that all nodes need before a resource of the kind can be stored, or 0 if the previous
	// release knows the kind.
	Level int
	// MaxBody is the maximum size of one resource's JSON in a request, in bytes.
	MaxBody int64

	// Help describes the kind to users, in one sentence.
	Help string
	// Fingerprinted names the fields that [Object.Fingerprint] covers, for messages; empty for kinds without
	// fingerprints.
	Fingerprinted string
	// Examples are the arguments that the CLI's help shows, by verb. "create" and "set" are required.
	Examples map[string][]string

	// Stage says when resources of this kind are sent, in a change that is split into batches.
	Stage Stage
	// AlwaysCopiedToTestRuns kinds are copied into the test run of a module even if its routes do not refer to them.
	AlwaysCopiedToTestRuns bool

	// New makes an empty object with the defaults filled in.
	New func() Object
	// Fields lists what users may set, in the order of the JSON. Derived from the struct tags of New's result.
	Fields []Field
}

// Object is a resource of some kind. Implementations are pointers to the structs of this package.
type Object interface {
	// Key returns the key that identifies the resource.
	Key() Key
	// SetKey names the resource, for callers that take the name from a path.
	SetKey(Key)
	// Metadata returns the data that the store keeps in addition to the fields.
	Metadata() *Meta
	// Validate reports all errors of the object itself at once, as joined *FieldError values. It may bring fields into
	// canonical form, for example by removing duplicates.
	Validate() error
	// References lists the resources that must exist for this one to be stored.
	References() []Reference
	// Claims lists what no other resource of the same kind and namespace may claim.
	Claims() []Claim
	// Fingerprint identifies the fields that referring resources depend on. It can change only if those resources are
	// validated again. Most resources have none, and return "".
	Fingerprint() string
}

// Expirer is a resource that may exist only for a limited time.
type Expirer interface {
	// Expires returns the time from which the resource no longer exists. The zero time means never.
	Expires() time.Time
}

// Key names one resource.
type Key struct {
	Kind      string
	Namespace string // empty for global kinds
	Name      string
}

// String returns "kind namespace/name", for messages.
func (k Key) String() string {
	if k.Namespace == "" {
		return k.Kind + " " + k.Name
	}
	return k.Kind + " " + k.Namespace + "/" + k.Name
}

// Reference is a resource that another one needs.
type Reference struct {
	// Field is the path of the field that names it, such as "modules[1]".
	Field string
	// Target is the resource that must exist.
	Target Key
	// Fingerprint is the target's fingerprint when the resource was checked against it, or "" if it was not.
	Fingerprint string
}

// Claim is something that only one resource of a kind and namespace may have, such as a path or a hash.
type Claim struct {
	// Field is the path of the field that claims it.
	Field string
	// Token is equal for two resources exactly if they collide.
	Token string
	// Text shows the claim to people, as in "GET /users/{id}".
	Text string
}

// Meta is the data that the store keeps in addition to a resource's own fields.
type Meta struct {
	// CreatedAt is when the resource was first stored.
	CreatedAt time.Time
	// UpdatedAt is when it last changed.
	UpdatedAt time.Time
	// Version is the store's revision (its raft index) of the last change.
	Version uint64
	// Project is the [ProjectID] of the project that owns the resource, or "".
	Project string
}

// Metadata implements [Object] for the structs that embed Meta.
func (m *Meta) Metadata() *Meta { return m }

// Fingerprint implements [Object] for the kinds whose changes cannot invalidate the resources that refer to them.
func (m *Meta) Fingerprint() string { return "" }

// Claims implements [Object] for the kinds that claim nothing.
func (m *Meta) Claims() []Claim { return nil }

// Field describes one settable field of a kind.
type Field struct {
	// Name is the JSON name.
	Name string
	// Aliases are other spellings accepted on input.
	Aliases []string
	// Type is one of "string", "strings", "int", "ints", "bool", "duration", "time", "bytes" (base64) and
	// "json" (any JSON).
	Type string
	// Required fields have no default.
	Required bool
	// Default is shown in help, empty if the zero value is the default.
	Default string

	// Help describes the field to users, in one sentence.
	Help string
	// Label is what forms call the field, if that is not its name in words.
	Label string
	// Choices are the values that forms offer, if a string has only a few.
	Choices []string

	// IsToggle marks a bool for which false differs from no value.
	IsToggle bool
	// IsLargeOrSecret marks a field whose value is never repeated in an error. Its struct tag is "quiet".
	IsLargeOrSecret bool
	// Secret fields are encrypted at rest, and shown as [Redacted] in responses. They also have IsLargeOrSecret set.
	Secret bool
	// Level is like [Kind.Level], for a resource that sets the field.
	Level int

	index []int // of the struct field, for [reflect.Value.FieldByIndex]
}

// AllKinds lists the kinds in dependency order: a kind comes after those that it refers to, except for the modules that
// namespaces and services list in `use`.
var AllKinds = newKinds(
	namespaceKind, serviceKind, moduleKind, routeKind, domainKind, collectionKind, documentKind, secretKind,
	consumerKind, apiKeyKind, tokenKind,
)

// KindByName finds a kind by its name, plural or alias.
func KindByName(name string) (*Kind, bool) {
	for _, k := range AllKinds {
		if name == k.Name || name == k.Plural || slices.Contains(k.Aliases, name) {
			return k, true
		}
	}
	return nil, false
}

// MustKind is [KindByName] for names that are known to exist. It panics for any other.
func MustKind(name string) *Kind {
	k, ok := KindByName(name)
	if !ok {
		panic("resource: no kind " + name)
	}
	return k
}

// KindNames returns the names of all kinds.
func KindNames() (names []string) {
	for _, k := range AllKinds {
		names = append(names, k.Name)
	}
	return names
}

// Key returns the key of a resource of this kind. For a global kind, it ignores the namespace.
func (k *Kind) Key(namespace, name string) Key {
	if k.Scope == Global {
		namespace = ""
	}
	return Key{Kind: k.Name, Namespace: namespace, Name: name}
}

// ExpiresAt returns the field expiresAt of an object of this kind, or the zero time if the kind has none.
func (k *Kind) ExpiresAt(obj Object) (at Time) {
	if i := slices.IndexFunc(k.Fields, func(f Field) bool { return f.Name == "expiresAt" }); i >= 0 {
		at, _ = reflect.TypeAssert[Time](reflect.ValueOf(obj).Elem().FieldByIndex(k.Fields[i].index))
	}
	return at
}

// newKinds completes the definitions of kinds with the fields of their structs.
func newKinds(definitions ...Kind) []*Kind {
	all := make([]*Kind, len(definitions))
	for i := range definitions {
		definitions[i].Fields = fieldsFromStructTags(reflect.TypeOf(definitions[i].New()).Elem())
		all[i] = &definitions[i]
	}
	return all
}

// fieldsFromStructTags returns the fields of a resource's struct, as the tags json (name), dgate (options), label and
// help describe them. It panics if an option is invalid.
func fieldsFromStructTags(t reflect.Type) []Field {
	var fields []Field
	for _, structField := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(structField.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}

		f := Field{
			Name:  name,
			Type:  fieldTypeName(structField.Type),
			Help:  structField.Tag.Get("help"),
			Label: structField.Tag.Get("label"),
			index: structField.Index,
		}
		f.IsToggle = structField.Type == reflect.TypeFor[Toggle]()
		for opt := range strings.SplitSeq(structField.Tag.Get("dgate"), ",") {
			if err := f.applyTagOption(opt); err != nil {
				panic(fmt.Sprintf("resource: %s.%s: %v", t, structField.Name, err))
			}
		}
		fields = append(fields, f)
	}
	return fields
}

// applyTagOption applies one option of the struct tag dgate, such as required or level=23.
func (f *Field) applyTagOption(option string) error {
	key, value, _ := strings.Cut(option, "=")
	switch key {
	case "": // the struct field has no options
	case "required":
		f.Required = true
	case "quiet":
		f.IsLargeOrSecret = true
	case "secret":
		f.IsLargeOrSecret = true
		f.Secret = true
	case "default":
		f.Default = value
	case "choices":
		f.Choices = strings.Split(value, "|")
	case "level":
		level, err := strconv.Atoi(value)
		if err != nil {
			return fmt.Errorf("level: %w", err)
		}
		f.Level = level
	case "alias":
		f.Aliases = append(f.Aliases, value)
	default:
		return fmt.Errorf("unknown option %q", key)
	}
	return nil
}

// fieldTypeName returns the [Field.Type] for a Go type.
func fieldTypeName(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[Duration]():
		return "duration"
	case t == reflect.TypeFor[Time]():
		return "time"
	case t == reflect.TypeFor[[]byte]():
		return "bytes"
	case t == reflect.TypeFor[[]string]():
		return "strings"
	case t == reflect.TypeFor[[]int]():
		return "ints"
	case t == reflect.TypeFor[json.RawMessage]():
		return "json"
	case t.Kind() == reflect.Int:
		return "int"
	case t.Kind() == reflect.Bool, t == reflect.TypeFor[Toggle]():
		return "bool"
	case t.Kind() == reflect.String:
		return "string"
	}
	panic("resource: no name for field type " + t.String())
}

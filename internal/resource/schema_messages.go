package resource

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// maxMessageLength is the maximum length of a message that quotes parts of a schema, in bytes.
const maxMessageLength = 500

// errorFormatter turns the validation errors of the JSON Schema library into field errors for users.
type errorFormatter struct {
	doc  any
	root string   // the path of doc itself
	base []string // the tokens in doc that the locations of errors are relative to
}

// format returns the field errors in e and its causes. Each names the invalid value itself, however many nested or
// referenced schemas lie between the root and the keyword that the value violates.
func (f *errorFormatter) format(e *jsonschema.ValidationError) []*FieldError {
	switch k := e.ErrorKind.(type) {
	case *kind.Required:
		return f.memberErrors(e, k.Missing, "is required")
	case *kind.Dependency:
		return f.memberErrors(e, k.Missing, "is required with "+k.Prop)
	case *kind.DependentRequired:
		return f.memberErrors(e, k.Missing, "is required with "+k.Prop)
	case *kind.AdditionalProperties:
		return f.memberErrors(e, k.Properties, "is not a property that the schema allows")
	case *kind.PropertyNames:
		return f.memberErrors(e, []string{k.Property}, "has a name that the schema does not allow")
	case *kind.AnyOf:
		return f.alternativesError(e, "must match one of the schemas under anyOf")
	case *kind.OneOf:
		if len(k.Subschemas) > 1 {
			return f.singleError(e, fmt.Sprintf(
				"must match only one of the schemas under oneOf, but matches numbers %d and %d",
				k.Subschemas[0],
				k.Subschemas[1],
			))
		}
		return f.alternativesError(e, "must match one of the schemas under oneOf")
	}

	if text := describeProblem(e.ErrorKind); text != "" {
		return f.singleError(e, text)
	}

	// This error only groups others, as those of $ref and allOf do.
	var errs []*FieldError
	for _, cause := range e.Causes {
		errs = append(errs, f.format(cause)...)
	}
	if len(errs) == 0 {
		return f.singleError(e, "does not match the schema ("+strings.Join(e.ErrorKind.KeywordPath(), "/")+")")
	}
	return errs
}

func (f *errorFormatter) pathOf(e *jsonschema.ValidationError) string {
	return valuePath(f.doc, f.root, append(slices.Clone(f.base), e.InstanceLocation...))
}

// singleError returns one error with the given text, for the value that e is about.
func (f *errorFormatter) singleError(e *jsonschema.ValidationError, text string) []*FieldError {
	return []*FieldError{Invalid(f.pathOf(e), "", "%s", text)}
}

// memberErrors returns an error with the given text for each named member of the object that e is about.
func (f *errorFormatter) memberErrors(e *jsonschema.ValidationError, names []string, text string) []*FieldError {
	var errs []*FieldError
	for _, name := range names {
		errs = append(errs, Invalid(f.pathOf(e)+memberSelector(name), "", "%s", text))
	}
	return errs
}

// alternativesError returns one error that summarizes how a value fails each alternative of anyOf or oneOf. text is the
// start of its message.
func (f *errorFormatter) alternativesError(e *jsonschema.ValidationError, text string) []*FieldError {
	path := f.pathOf(e)
	var reasons, wantedTypes []string
	for _, cause := range e.Causes {
		if k, ok := cause.ErrorKind.(*kind.Type); ok {
			wantedTypes = append(wantedTypes, k.Want...)
		}

		var parts []string
		for _, fieldErr := range f.format(cause) {
			parts = append(parts, strings.TrimPrefix(fieldErr.Error(), path+" "))
		}
		reasons = append(reasons, fmt.Sprintf("(%d) %s", len(reasons)+1, strings.Join(parts, ", ")))
	}

	// If only the type is wrong, "must be a string or null" says it all.
	if len(reasons) > 0 && f.failsOnlyByType(e) {
		return f.singleError(e, "must be "+describeTypes(wantedTypes))
	}
	if len(reasons) > 0 {
		text += ": " + strings.Join(reasons, "; ")
	}
	return f.singleError(e, truncateMessage(text))
}

// failsOnlyByType reports whether a value fails all alternatives because of its own type.
func (f *errorFormatter) failsOnlyByType(e *jsonschema.ValidationError) bool {
	return !slices.ContainsFunc(e.Causes, func(cause *jsonschema.ValidationError) bool {
		_, ok := cause.ErrorKind.(*kind.Type)
		return !ok || f.pathOf(cause) != f.pathOf(e)
	})
}

// describeProblem says what a keyword of a schema expects. It returns "" for an error whose details are in its causes.
func describeProblem(k jsonschema.ErrorKind) string {
	switch k := k.(type) {
	case *kind.Type:
		return "must be " + describeTypes(k.Want)
	case *notInEnum:
		return k.text
	case *kind.Enum:
		return "must be " + describeValues(k.Want)
	case *kind.Const:
		return "must be " + describeValues([]any{k.Want})
	case *kind.Format:
		if k.Want == "regex" { // the value is then part of a schema and not confidential, so the error may quote it
			return truncateMessage(fmt.Sprintf("must be a regular expression: %s", k.Err))
		}
		return truncateMessage("must have the format " + k.Want)
	case *kind.Pattern:
		return truncateMessage("must match the pattern " + k.Want)
	case *kind.MinLength:
		return fmt.Sprintf("must have at least %s, not %d", pluralize(k.Want, "character"), k.Got)
	case *kind.MaxLength:
		return fmt.Sprintf("must have at most %s, not %d", pluralize(k.Want, "character"), k.Got)
	case *kind.Minimum:
		return "must be at least " + formatNumber(k.Want)
	case *kind.Maximum:
		return "must be at most " + formatNumber(k.Want)
	case *kind.ExclusiveMinimum:
		return "must be more than " + formatNumber(k.Want)
	case *kind.ExclusiveMaximum:
		return "must be less than " + formatNumber(k.Want)
	case *kind.MultipleOf:
		return "must be a multiple of " + formatNumber(k.Want)
	case *kind.MinItems:
		return fmt.Sprintf("must have at least %s, not %d", pluralize(k.Want, "item"), k.Got)
	case *kind.MaxItems:
		return fmt.Sprintf("must have at most %s, not %d", pluralize(k.Want, "item"), k.Got)
	case *kind.AdditionalItems:
		return fmt.Sprintf("has %d more items than the schema allows", k.Count)
	case *kind.UniqueItems:
		return fmt.Sprintf("must not have duplicate items: [%d] and [%d] are equal", k.Duplicates[0], k.Duplicates[1])
	case *kind.Contains:
		return "must have an item that matches the schema under contains"
	case *kind.MinContains:
		return fmt.Sprintf(
			"must have at least %s that match the schema under contains, not %d", pluralize(k.Want, "item"), len(k.Got),
		)
	case *kind.MaxContains:
		return fmt.Sprintf(
			"must have at most %s that match the schema under contains, not %d", pluralize(k.Want, "item"), len(k.Got),
		)
	case *kind.MinProperties:
		return fmt.Sprintf("must have at least %d properties, not %d", k.Want, k.Got)
	case *kind.MaxProperties:
		return fmt.Sprintf("must have at most %d properties, not %d", k.Want, k.Got)
	case *kind.Not:
		return "must not match the schema under not"
	case *kind.FalseSchema:
		return "is not allowed"
	case *kind.RefCycle:
		return "cannot be checked: the schema has a reference cycle"
	}
	return ""
}

// describeTypes lists JSON types in words, such as "a string or null".
func describeTypes(types []string) string {
	var names []string
	for _, t := range types {
		name := "a " + t
		switch t {
		case "null":
			name = t
		case "array", "integer", "object":
			name = "an " + t
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1]
}

// describeValues lists the values that an enum or a const allows, as far as they fit into maxMessageLength.
func describeValues(want []any) string {
	var texts []string
	size := 0
	for _, v := range want {
		if size > maxMessageLength {
			break
		}
		text, err := MarshalUnescaped(v)
		if err != nil {
			text = []byte("?")
		}
		texts = append(texts, string(text))
		size += len(text)
	}
	if len(texts) == 1 {
		return truncateMessage(texts[0])
	}
	return truncateMessage("one of " + strings.Join(texts, ", "))
}

// formatNumber formats a numeric limit of a schema.
func formatNumber(n *big.Rat) string {
	if n.IsInt() {
		return truncateMessage(n.Num().String())
	}
	f, _ := n.Float64()
	return strconv.FormatFloat(f, 'g', -1, 64)
}

func pluralize(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.Itoa(n) + " " + noun + "s"
}

// truncateMessage truncates a message to maxMessageLength bytes.
func truncateMessage(message string) string {
	return text.Truncate(message, maxMessageLength)
}

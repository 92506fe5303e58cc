package resource

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// maxReportedErrors is how many errors of one document or schema are reported.
const maxReportedErrors = 100

// dataErrors converts the library's error about the data of a document into field errors. They say where the data is
// invalid and what is expected, and do not repeat its values.
func dataErrors(doc any, err error) error {
	var validationErr *jsonschema.ValidationError
	if !errors.As(err, &validationErr) {
		return err
	}
	return toFieldErrors(doc, "data", nil, validationErr)
}

// schemaErrors converts the library's error about an invalid schema into field errors.
func schemaErrors(doc any, err error) error {
	var (
		schemaErr     *jsonschema.SchemaValidationError
		validationErr *jsonschema.ValidationError
		loadErr       *jsonschema.LoadURLError
		regexpErr     *jsonschema.InvalidRegexError
	)
	switch {
	case errors.As(err, &schemaErr) && errors.As(schemaErr.Err, &validationErr):
		return toFieldErrors(doc, "schema", pointerTokens(schemaErr.URL), validationErr)
	case errors.As(err, &loadErr):
		return Invalid("schema", "", "refers to %s: %s", strings.TrimPrefix(loadErr.URL, "dgate:///"), loadErr.Err)
	case errors.As(err, &regexpErr):
		path := valuePath(doc, "schema", pointerTokens(regexpErr.URL))
		return Invalid(path, "", "has an invalid regular expression: %s", regexpErr.Err)
	}
	return Invalid("schema", "", "%s", strings.ReplaceAll(err.Error(), schemaURL, ""))
}

// pointerTokens returns the tokens of the JSON pointer in the fragment of a URL.
func pointerTokens(url string) []string {
	_, pointer, _ := strings.Cut(url, "#")
	if pointer == "" {
		return nil
	}

	unescape := strings.NewReplacer("~1", "/", "~0", "~")
	parts := strings.Split(strings.TrimPrefix(pointer, "/"), "/")
	for i, p := range parts {
		parts[i] = unescape.Replace(p)
	}
	return parts
}

// toFieldErrors converts a validation error into field errors, sorted and without duplicates. root is the name with
// which their paths begin, such as "data". The locations in the error are relative to the JSON pointer tokens in base.
func toFieldErrors(doc any, root string, base []string, validationErr *jsonschema.ValidationError) error {
	formatter := errorFormatter{doc: doc, root: root, base: base}
	fieldErrs := formatter.format(validationErr)

	slices.SortFunc(fieldErrs, func(a, b *FieldError) int {
		return cmp.Or(strings.Compare(a.Field, b.Field), strings.Compare(a.Problem, b.Problem))
	})
	fieldErrs = slices.CompactFunc(fieldErrs, func(a, b *FieldError) bool { return *a == *b })
	if more := len(fieldErrs) - maxReportedErrors; more > 0 {
		fieldErrs = append(fieldErrs[:maxReportedErrors], Invalid(root, "", "has %d more errors", more))
	}

	errs := make([]error, len(fieldErrs))
	for i, e := range fieldErrs {
		errs[i] = e
	}
	return errors.Join(errs...)
}

// valuePath returns the path of the value in doc that the tokens lead to, such as data.items[3].name or data["a b"].
func valuePath(doc any, root string, tokens []string) string {
	var b strings.Builder
	b.WriteString(root)
	for _, token := range tokens {
		switch v := doc.(type) {
		case []any:
			i, err := strconv.Atoi(token)
			if err != nil || i < 0 || i >= len(v) {
				return b.String()
			}
			doc = v[i]
			b.WriteString("[" + token + "]")
		case map[string]any:
			doc = v[token]
			b.WriteString(memberSelector(token))
		default:
			return b.String()
		}
	}
	return b.String()
}

// memberSelector returns what a path appends to select a member of an object: .name, or ["name"] for an unusual name.
func memberSelector(name string) string {
	plain := name != "" && len(name) <= MaxNameLength
	for i := range len(name) {
		plain = plain && (isLetterOrDigit(name[i]) || strings.IndexByte("_-$", name[i]) >= 0)
	}
	if plain {
		return "." + name
	}

	return "[" + strconv.Quote(text.Truncate(name, MaxNameLength)) + "]"
}

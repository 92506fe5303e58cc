package kong

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// field describes one field of a Kong entity, from the table kongFields. If isRecord is set, it only contains other
// fields.
type field struct {
	fieldRow
	harmlessValues []string // the values that need no conversion, in canonical form
	isRecord       bool
}

// fieldsByKind indexes the table kongFields by the kind of entity, and then by the path of the field.
var fieldsByKind = sync.OnceValue(func() map[string]map[string]field {
	byKind := map[string]map[string]field{}
	for kind, rows := range kongFields {
		byKind[kind] = map[string]field{}
		if !strings.HasPrefix(kind, "plugin ") {
			rows = append(slices.Clip(rows), fieldRow{class: noEffect, names: metadataFields})
		}

		for _, r := range rows {
			// An entry is a dotted path, optionally with the values that need no conversion, as in "config.mode=a|b".
			for entry := range strings.FieldsSeq(r.names) {
				path, harmless, _ := strings.Cut(entry, "=")
				byKind[kind][path] = field{fieldRow: r, harmlessValues: strings.Split(harmless, "|")}
				addRecords(byKind[kind], path)
			}
		}
	}
	return byKind
})

// addRecords marks each prefix of a dotted path as a record in fields.
func addRecords(fields map[string]field, path string) {
	for i, char := range path {
		if char == '.' {
			fields[path[:i]] = field{isRecord: true}
		}
	}
}

// reportUnconvertedFields reports each value of an entity that the conversion does not cover, according to the table
// kongFields. Values that may restrict requests are added to o.blockingFindings, with which the caller closes the
// routes that depend on the entity: those routes respond with an error.
func (o *object) reportUnconvertedFields(kind string) { o.checkRecordFields(kind, o, "") }

// checkRecordFields is reportUnconvertedFields for record, which is o itself or a mapping nested in it. The paths of
// its fields begin with prefix.
func (o *object) checkRecordFields(kind string, record *object, prefix string) {
	schema := fieldsByKind()[kind]
	for _, key := range record.keys {
		path := prefix + key.Value
		value := record.values[key.Value]
		f, known := schema[path]

		switch {
		case isEmpty(value):
		case !known || strings.Contains(key.Value, "."):
			o.reportUnknownField(kind, path, key.Line, prefix == "")
		case f.isRecord:
			o.checkRecordFields(kind, record.child(key.Value), path+".")
		case f.class < omitted:
			// The classes before omitted are those of fields that are converted or have no effect.
		case !slices.Contains(f.harmlessValues, o.converter.canonicalValue(value)):
			o.reportNoEquivalent(f, path, key.Line)
		}
	}
}

// reportUnknownField adds a blocking finding for a field that the table kongFields lacks, and an error if it is
// probably a typo.
func (o *object) reportUnknownField(kind, path string, line int, isTopLevel bool) {
	hint := didYouMean(path, slices.Sorted(maps.Keys(fieldsByKind()[kind])))
	// Outside plugins, all top-level fields of an entity are known, so a near miss is probably a typo.
	if hint != "" && isTopLevel && !strings.HasPrefix(kind, "plugin ") {
		o.converter.addError(line, "%s: unknown field %.64q%s", o.label, path, hint)
	}

	finding := o.converter.report(
		Blocked, line, "%s: %.64s is an unknown field and may restrict requests or responses", o.label, path,
	)
	o.blockingFindings = append(o.blockingFindings, finding)
}

// reportNoEquivalent reports a known field whose value cannot be converted. It adds the field to o.omittedFields or
// o.blockingFindings, depending on its class.
func (o *object) reportNoEquivalent(f field, path string, line int) {
	advice := strings.TrimSuffix("; "+f.advice, "; ") // empty without advice
	if f.class == omitted {
		o.converter.report(Omitted, line, "%s: %s has no equivalent%s", o.label, path, advice)
		o.omittedFields = append(o.omittedFields, path)
		return
	}

	finding := o.converter.report(
		Blocked, line, "%s: %s has no equivalent and may restrict requests or responses%s", o.label, path, advice,
	)
	o.blockingFindings = append(o.blockingFindings, finding)
}

// didYouMean returns a suggestion to append to a message, or "" if no known name is close.
func didYouMean(name string, known []string) string {
	if near := resource.ClosestMatch(name, known); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

// booleans has the other spellings of YAML 1.1, which Kong and decK read.
var booleans = map[string]string{"yes": "true", "on": "true", "no": "false", "off": "false"}

// canonicalValue returns a value in lower case and with + for spaces, the form in which the table kongFields lists
// values. Lists and mappings are sorted, and joined by commas. A variable without a value stands for itself.
func (c *converter) canonicalValue(node *yaml.Node) string {
	var parts []string
	node = resolveAlias(node)
	switch {
	case node == nil:
	case node.Kind == yaml.ScalarNode:
		value := c.expand(node)
		text := strings.ReplaceAll(strings.ToLower(value.text), " ", "+")
		return cmp.Or(value.unsetVariable, booleans[text], text)
	case node.Kind == yaml.SequenceNode:
		for _, item := range node.Content {
			parts = append(parts, c.canonicalValue(item))
		}
	default:
		for name, value := range c.newObject("", node).values {
			if !isEmpty(value) {
				parts = append(parts, name+":"+c.canonicalValue(value))
			}
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

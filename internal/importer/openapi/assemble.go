package openapi

import (
	"maps"
	"math"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const (
	// maxOptions bounds the options of the validate step, in bytes. The rest of the size of a use list is left for
	// other steps.
	maxOptions = resource.MaxUseSize - 4<<10
	// unlimited is the depth of an assembly that leaves nothing out.
	unlimited = math.MaxInt
)

// descendingKeywords are the keywords whose subschemas apply to the members or items of a value.
var descendingKeywords = []string{
	"items", "prefixItems", "contains", "unevaluatedItems",
	"properties", "patternProperties", "additionalProperties", "unevaluatedProperties", "propertyNames",
}

// exactKeywords are the keywords that would reject valid values if a subschema accepts too much.
var exactKeywords = []string{"not", "if", "then", "else", "maxContains", "unevaluatedItems", "unevaluatedProperties"}

// assembly copies converted schemas together with the definitions that they need, so that they fit into the options of
// a validate step. To fit, it can leave out what is nested too deeply.
type assembly struct {
	maxDepth int // members and items below this level are not checked
	// loose leaves out the exactKeywords.
	loose bool

	acceptsTooMuch bool            // a copied schema accepts more than the description does
	truncated      bool            // maxDepth has left something out
	size           int             // a lower bound, in bytes; copying stops once it exceeds maxOptions
	pending        [][]*definition // by level, the definitions that the copied schemas refer to
}

// standalone returns a copy of a schema that has all the definitions it needs in $defs.
func (a *assembly) standalone(schema any) any {
	a.pending = nil
	root := a.copySchema(schema, 0)
	defs := object{}

	// The definitions are copied level by level, so that each is copied where it is nearest to the root. Copying may
	// add to a.pending.
	for level := 0; level < len(a.pending); level++ {
		for i := 0; i < len(a.pending[level]); i++ {
			if d := a.pending[level][i]; defs[d.name] == nil {
				defs[d.name] = a.copySchema(d.schema, level)
			}
		}
	}

	if keywords, ok := root.(object); ok && len(defs) > 0 {
		keywords["$defs"] = defs
	}
	return root
}

// enqueue records that a schema at some level of nesting refers to a definition.
func (a *assembly) enqueue(d *definition, level int) {
	for len(a.pending) <= level {
		a.pending = append(a.pending, nil)
	}
	a.pending[level] = append(a.pending[level], d)
	a.size += len(d.name)
}

// copySchema copies a converted schema that applies at some level of nesting. Below a.maxDepth, or once the size is
// exceeded, it returns a schema that accepts everything.
func (a *assembly) copySchema(schema any, level int) any {
	original, isObject := schema.(object)
	a.size += 2 // the braces
	if !isObject {
		return schema != false // the schemas true and false stay as they are
	}
	if a.size > maxOptions {
		return true
	}

	if level > a.maxDepth {
		a.truncated = true
		// Even a schema that is cut off keeps readOnly.
		isReadOnly := func(keywords object) bool { return keywords["readOnly"] == true }
		if slices.ContainsFunc(applicableSchemas(original), isReadOnly) {
			return object{"readOnly": true}
		}
		return true
	}

	result := make(object, len(original))
	for keyword, value := range original {
		list, _ := value.([]any)
		a.size += len(keyword) + len(list)

		switch {
		case keyword == lossyKeyword: // the converter adds it to a schema that accepts more than the description does
			a.acceptsTooMuch = true
		case a.loose && slices.Contains(exactKeywords, keyword): // left out
		case keyword == "discriminator" && level == a.maxDepth: // left out: it may depend on its property's schema
		default:
			result[keyword] = a.copyKeyword(keyword, value, level)
		}
	}

	// A value could match several alternatives that accept too much, which oneOf would reject.
	if a.loose && result["oneOf"] != nil {
		result["anyOf"] = result["oneOf"]
		delete(result, "oneOf")
	}
	return result
}

// copyKeyword returns the value of a keyword for the copy of a schema at some level. It copies the subschemas in the
// value, and enqueues the definitions that it refers to.
func (a *assembly) copyKeyword(keyword string, value any, level int) any {
	childLevel := level
	if slices.Contains(descendingKeywords, keyword) {
		childLevel++
	}

	switch {
	case keyword == "discriminator":
		mapping, _ := value.(object)["mapping"].(object) //nolint:forcetypeassert // as it was converted
		for d := range maps.Values(mapping) {
			a.enqueue(d.(*definition), level) //nolint:forcetypeassert // as it was converted
		}
		return value
	case keyword == "$ref":
		a.enqueue(value.(*definition), level) //nolint:forcetypeassert // as it was converted
		return value
	case slices.Contains(schemaKeywords, keyword):
		return a.copySchema(value, childLevel)
	case slices.Contains(schemaListKeywords, keyword):
		list, _ := value.([]any)
		copied := make([]any, len(list))
		for i, each := range list {
			copied[i] = a.copySchema(each, childLevel)
		}
		return copied
	case slices.Contains(schemaMapKeywords, keyword):
		members, _ := value.(object)
		copied := make(object, len(members))
		for name, each := range members {
			a.size += len(name)
			copied[name] = a.copySchema(each, childLevel)
		}
		return copied
	default:
		return value
	}
}

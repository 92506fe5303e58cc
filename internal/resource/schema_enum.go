package resource

import (
	"encoding/json"
	"math/big"
	"strconv"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// enum implements the keyword of that name with a map lookup. The library compares with each value in turn, and there
// can be tens of thousands of them, for each of hundreds of thousands of items.
type enum struct {
	scalars  map[string]bool // by [scalarKey]
	others   []any           // arrays and objects
	cost     int             // of comparing a value with the others, in steps
	mismatch *notInEnum
}

// notInEnum is the error for a value outside an enum. Its message is the same for every value, and so is built only
// once.
type notInEnum struct {
	*kind.Enum
	text string
}

// extractEnum removes the enum from the schema that is being compiled, and returns a faster replacement, or nil if
// there is no enum.
func extractEnum(c *jsonschema.CompilerContext) *enum {
	s := c.Enqueue(nil) // the schema itself
	if s.Enum == nil {
		return nil
	}
	values := s.Enum.Values
	s.Enum = nil

	e := &enum{
		scalars:  map[string]bool{},
		mismatch: &notInEnum{Enum: &kind.Enum{Want: values}, text: "must be " + describeValues(values)},
	}
	for _, v := range values {
		if key, ok := scalarKey(v); ok {
			e.scalars[key] = true
			continue
		}
		text, _ := MarshalUnescaped(v) // it comes from JSON
		e.others = append(e.others, v)
		e.cost += 1 + len(text)/16 // a step for each 16 bytes
	}
	return e
}

func (e *enum) validate(c *jsonschema.ValidatorContext, v any, budget *costBudget) {
	if key, ok := scalarKey(v); ok {
		if !e.scalars[key] {
			c.AddError(e.mismatch)
		}
		return
	}

	budget.spend(e.cost, "")
	for _, other := range e.others {
		if same, err := c.Equals(v, other); same || err != nil {
			c.AddErr(err) // does nothing if err is nil
			return
		}
	}
	c.AddError(e.mismatch)
}

// scalarKey returns a map key for a value that is neither an array nor an object. Equal values, such as 1 and 1.0, have
// the same key.
func scalarKey(v any) (key string, ok bool) {
	switch v := v.(type) {
	case nil:
		return "null", true
	case bool:
		return strconv.FormatBool(v), true
	case string:
		return `"` + v, true // the quote keeps it apart from other types
	case json.Number:
		n, ok := new(big.Rat).SetString(v.String())
		if !ok {
			return "", false
		}
		return n.RatString(), true
	}
	return "", false
}

package resource

import (
	"fmt"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// maxWorkSteps limits the cost of compiling a schema, and that of checking one document. A step is the unit of that
	// cost, about a microsecond, and has nothing to do with the steps of a route.
	maxWorkSteps = 1 << 20
	// matchCostPerStep converts the cost of matching a regular expression into steps. That cost is the length of the
	// text times the size of the program.
	matchCostPerStep = 128
)

// costBudget counts the steps that are left. When they run out, it panics with a *budgetError, because the library
// cannot be stopped in any other way. Applying a schema object to a value costs steps, since objects that refer to each
// other can multiply with every level of nesting. Regular expressions are charged their worst case.
type costBudget struct{ left int }

// spend takes n steps from the budget. pattern is the regular expression that they are spent on, or "".
func (b *costBudget) spend(n int, pattern string) {
	b.left -= n
	if b.left < 0 {
		panic(&budgetError{pattern: pattern})
	}
}

// costMeter is attached to every schema object, and spends steps whenever the object is applied to a value. It spends
// one for the object, and one for each alternative, because an alternative that fails at once, such as by its type,
// spends none itself.
type costMeter struct {
	budget *costBudget
	cost   int
	enum   *enum // nil if the object has no enum
}

func newCostMeter(c *jsonschema.CompilerContext, obj map[string]any, budget *costBudget) *costMeter {
	meter := &costMeter{budget: budget, cost: 1}
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		if list, ok := obj[keyword].([]any); ok {
			meter.cost += len(list)
		}
	}
	if _, ok := obj["enum"]; ok {
		meter.enum = extractEnum(c)
	}
	return meter
}

// Validate implements [jsonschema.SchemaExt].
func (m *costMeter) Validate(c *jsonschema.ValidatorContext, v any) {
	m.budget.spend(m.cost, "")
	if m.enum != nil {
		m.enum.validate(c, v, m.budget)
	}
}

// compileRE2 is a [jsonschema.RegexpEngine].
func (b *costBudget) compileRE2(pattern string) (jsonschema.Regexp, error) {
	re, err := compileRegexpWithCost(pattern, func(n int) { b.spend(n, pattern) })
	if err != nil {
		return nil, err
	}
	return &meteredRegexp{boundedRegexp: re, budget: b}, nil
}

// meteredRegexp is a regular expression that spends steps for each match.
type meteredRegexp struct {
	*boundedRegexp
	budget *costBudget
}

// MatchString implements [jsonschema.Regexp].
func (m *meteredRegexp) MatchString(text string) bool {
	m.budget.spend(1+len(text)*m.size/matchCostPerStep, m.String())
	return m.boundedRegexp.MatchString(text)
}

// budgetError is the panic value of a [costBudget] that has run out. pattern is the regular expression that has used it
// up, or "".
type budgetError struct{ pattern string }

// Error returns the end of a sentence that says what took too many steps.
func (e *budgetError) Error() string {
	if e.pattern == "" {
		return ""
	}
	return fmt.Sprintf(", at the regular expression %.*s", maxShownValue, e.pattern)
}

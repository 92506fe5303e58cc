package resource

import (
	"fmt"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// maxSteps bounds what compiling a schema may cost, and what checking one document may. A step
	// is about a microsecond.
	maxSteps = 1 << 20
	// matchCostPerStep is how much of length of the text × size of the program a regular expression
	// gets matched for a step.
	matchCostPerStep = 128
)

// costBudget counts the steps that are left. When they run out it panics with a *budgetError, because the
// library cannot be stopped in another way. Applying a schema object to a value costs steps, since objects that
// refer to each other can multiply with every level of nesting. Regular expressions are charged their worst case.
type costBudget struct{ left int }

// spend takes n steps for a regular expression, or "" for something else.
func (b *costBudget) spend(n int, pattern string) {
	b.left -= n
	if b.left < 0 {
		panic(&budgetError{pattern: pattern})
	}
}

// costMeter is attached to every schema object, to take steps when it is applied. That is one step,
// and one for each alternative: those that fail at once, such as by their type, take none.
type costMeter struct {
	budget *costBudget
	cost   int
	enum   *enum // nil: there is none
}

func newCostMeter(c *jsonschema.CompilerContext, obj map[string]any, budget *costBudget) *costMeter {
	meter := &costMeter{budget: budget, cost: 1}
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		if list, ok := obj[keyword].([]any); ok {
			meter.cost += len(list)
		}
	}
	if _, ok := obj["enum"]; ok {
		meter.enum = takeEnum(c)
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

// compile is a [jsonschema.RegexpEngine].
func (b *costBudget) compile(pattern string) (jsonschema.Regexp, error) {
	re, err := compileRegexpWithCost(pattern, func(n int) { b.spend(n, pattern) })
	if err != nil {
		return nil, err
	}
	return &meteredRegexp{boundedRegexp: re, budget: b}, nil
}

// meteredRegexp is a regular expression that takes steps.
type meteredRegexp struct {
	*boundedRegexp
	budget *costBudget
}

// MatchString implements [jsonschema.Regexp].
func (m *meteredRegexp) MatchString(text string) bool {
	m.budget.spend(1+len(text)*m.size/matchCostPerStep, m.String())
	return m.boundedRegexp.MatchString(text)
}

// budgetError tells where steps ran out.
type budgetError struct{ pattern string }

// Error ends a sentence that says what took too many steps.
func (e *budgetError) Error() string {
	if e.pattern == "" {
		return ""
	}
	return fmt.Sprintf(", at the regular expression %.*s", maxShownValue, e.pattern)
}

package resource

import (
	"fmt"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// maxSteps bounds what compiling a schema may cost, and what checking one document may. A step
	// is about a microsecond.
	maxSteps = 1 << 20
	// matchPerStep is how much of length of the text × size of the program a regular expression
	// gets matched for a step.
	matchPerStep = 128
)

// costBudget counts the steps that are left. When they run out it panics with a *spentError, because the
// library cannot be stopped in another way. Applying a schema object to a value costs steps, since objects that
// refer to each other can multiply with every level of nesting. Regular expressions are charged their worst case.
type costBudget struct{ left int }

// spend takes n steps for a regular expression, or "" for something else.
func (s *costBudget) spend(n int, pattern string) {
	s.left -= n
	if s.left < 0 {
		panic(&spentError{pattern})
	}
}

// applied is attached to every schema object, to take steps when it is applied. That is one step,
// and one for each alternative: those that fail at once, such as by their type, take none.
type applied struct {
	budget *costBudget
	cost   int
	enum   *enum // nil: there is none
}

func newApplied(c *jsonschema.CompilerContext, obj map[string]any, budget *costBudget) *applied {
	a := &applied{budget: budget, cost: 1}
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		if list, ok := obj[keyword].([]any); ok {
			a.cost += len(list)
		}
	}
	if _, ok := obj["enum"]; ok {
		a.enum = takeEnum(c)
	}
	return a
}

// Validate implements [jsonschema.SchemaExt].
func (a *applied) Validate(c *jsonschema.ValidatorContext, v any) {
	a.budget.spend(a.cost, "")
	if a.enum != nil {
		a.enum.validate(c, v, a.budget)
	}
}

// compile is a [jsonschema.RegexpEngine].
func (s *costBudget) compile(pattern string) (jsonschema.Regexp, error) {
	re, err := compileRegexpWithCost(pattern, func(n int) { s.spend(n, pattern) })
	if err != nil {
		return nil, err
	}
	return &counted{re, s}, nil
}

// counted is a regular expression that takes steps.
type counted struct {
	*boundedRegexp
	budget *costBudget
}

// MatchString implements [jsonschema.Regexp].
func (c *counted) MatchString(text string) bool {
	c.budget.spend(1+len(text)*c.size/matchPerStep, c.String())
	return c.boundedRegexp.MatchString(text)
}

// spentError tells where steps ran out.
type spentError struct{ pattern string }

// Error ends a sentence that says what took too many steps.
func (e *spentError) Error() string {
	if e.pattern == "" {
		return ""
	}
	return fmt.Sprintf(", at the regular expression %.*s", maxShownValue, e.pattern)
}

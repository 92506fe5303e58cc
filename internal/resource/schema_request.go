package resource

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/dlclark/regexp2/v2"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// maxECMAScriptPattern bounds a pattern of a request schema, in bytes.
	maxECMAScriptPattern = 8 << 10
	// maxBacktracking bounds the backtracking stack of one match, in machine words.
	maxBacktracking = 4 << 20
)

// requestSchemas and ecmaSchemas are like documentSchemas, for requests. The second has those with ECMAScript patterns.
//
//nolint:gochecknoglobals // what they hold follows from their keys alone
var (
	requestSchemas = schemaPool{forRequests: true}
	ecmaSchemas    = schemaPool{forRequests: true, ecmaPatterns: true}
)

// RequestSchema is a JSON Schema for a part of a request. It is safe for concurrent use.
type RequestSchema struct {
	raw  json.RawMessage
	pool *schemaPool
}

// NewRequestSchema compiles a schema. Its patterns have the syntax of ECMAScript if ecma is set, and else that of RE2.
// Errors are joined *FieldError values whose fields begin with "schema".
func NewRequestSchema(raw json.RawMessage, ecma bool) (*RequestSchema, error) {
	r := &RequestSchema{raw: raw, pool: &requestSchemas}
	if ecma {
		r.pool = &ecmaSchemas
	}

	s, err := r.pool.takeOrCompile(raw)
	if err != nil {
		return nil, err
	}
	r.pool.putBack(raw, s)
	return r, nil
}

// Check returns the places where data does not match, as joined *FieldError values whose fields begin with "data".
func (r *RequestSchema) Check(data json.RawMessage) error {
	s, err := r.pool.takeOrCompile(r.raw)
	if err != nil {
		return err
	}
	defer r.pool.putBack(r.raw, s)
	return s.check(data)
}

// MemberField returns the field of a [FieldError] for a member of the object at parent, such as query.page.
func MemberField(parent, name string) string { return parent + memberSelector(name) }

// CheckECMAScriptPattern returns an error if a request schema with ECMAScript patterns could not compile pattern.
func CheckECMAScriptPattern(pattern string) error {
	// The budget is practically unlimited.
	_, err := (&costBudget{left: 1 << 30}).compileECMAScript(pattern)
	return err
}

// compileECMAScript is a [jsonschema.RegexpEngine]. It prefers RE2, which needs linear time. RE2 lacks lookaround,
// backreferences, \u and large repeat counts, and its \s matches only ASCII.
func (b *costBudget) compileECMAScript(pattern string) (jsonschema.Regexp, error) {
	if !strings.Contains(pattern, `\s`) && !strings.Contains(pattern, `\S`) {
		if re, err := b.compileRE2(pattern); err == nil {
			return re, nil
		}
	}

	// Fall back to the backtracking engine.
	if len(pattern) > maxECMAScriptPattern {
		return nil, fmt.Errorf("it is longer than %d bytes", maxECMAScriptPattern)
	}
	b.spend(estimateParseSteps(pattern), pattern) // panics if the budget is used up

	options := regexp2.ECMAScript
	if strings.Contains(pattern, `\p{`) || strings.Contains(pattern, `\P{`) || strings.Contains(pattern, `\u{`) {
		options |= regexp2.Unicode
	}
	re, err := regexp2.Compile(pattern, options, regexp2.OptionMaxBacktrackingStackSize(maxBacktracking))
	if err != nil {
		return nil, err
	}
	return &backtrackingRegexp{re: re, budget: b}, nil
}

// backtrackingRegexp is a regular expression whose cost is not known in advance. It spends a step for each microsecond
// that a match takes.
type backtrackingRegexp struct {
	re     *regexp2.Regexp
	budget *costBudget
}

// String implements [jsonschema.Regexp].
func (b *backtrackingRegexp) String() string { return b.re.String() }

// MatchString implements [jsonschema.Regexp]. A match that exceeds a limit uses up the budget, which ends the check.
// Reporting a mismatch instead would admit the value if the pattern is under the keyword "not".
func (b *backtrackingRegexp) MatchString(text string) bool {
	b.re.MatchTimeout = time.Duration(b.budget.left) * time.Microsecond
	start := time.Now()
	matched, err := b.re.MatchString(text)
	if err != nil {
		b.budget.left = 0
	}
	b.budget.spend(1+int(time.Since(start).Microseconds()), b.String())
	return matched
}

package resource

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	// maxRegexp is the maximum length of a regular expression, in bytes.
	maxRegexp = 1 << 10
	// maxRegexpProgram is the maximum size of its compiled program, in instructions.
	maxRegexpProgram = 10_000
	// foldedRangeSteps is how many steps it may take to parse a range of characters. If case is ignored, the parser
	// looks up each character of the range.
	foldedRangeSteps = 4096
)

// boundedRegexp is a compiled regular expression whose program has a limited size. That limits the cost of matching,
// which at worst is proportional to the sizes of the text and of the program.
type boundedRegexp struct {
	*regexp.Regexp
	size int // in instructions
}

func compileBoundedRegexp(pattern string) (*boundedRegexp, error) {
	return compileRegexpWithCost(pattern, func(int) {})
}

// compileRegexpWithCost is [compileBoundedRegexp] for callers that compile many expressions. It calls spend with the
// estimated cost of parsing and of compiling, so that the caller can limit the total work; see [costBudget].
func compileRegexpWithCost(pattern string, spend func(int)) (*boundedRegexp, error) {
	if len(pattern) > maxRegexp {
		return nil, fmt.Errorf("it is longer than %d bytes", maxRegexp)
	}

	spend(estimateParseSteps(pattern))
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, err
	}

	spend(len(program.Inst) / 2) // the estimated cost of compiling
	if len(program.Inst) > maxRegexpProgram {
		return nil, errors.New("its repeat counts are too large")
	}

	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	return &boundedRegexp{Regexp: re, size: len(program.Inst)}, nil
}

// estimateParseSteps returns the most that parsing a regular expression may cost, judging by its text alone.
func estimateParseSteps(pattern string) int {
	steps := 1 + 2*len(pattern)
	beyondASCII := strings.ContainsFunc(pattern, func(r rune) bool { return r >= 0x80 }) ||
		strings.Contains(pattern, `\x{`)

	// Any "(?" may turn on case folding, and any "-" may be a range.
	if beyondASCII && strings.Contains(pattern, "(?") {
		steps += foldedRangeSteps * strings.Count(pattern, "-")
	}
	return steps
}

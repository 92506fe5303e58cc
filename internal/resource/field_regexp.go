package resource

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	// maxRegexp bounds a regular expression, in bytes.
	maxRegexp = 1 << 10
	// maxRegexpProgram bounds what it is compiled to, in instructions.
	maxRegexpProgram = 10_000
	// foldedRangeSteps is how many steps a range of characters may take to parse: if case is ignored,
	// all of its characters are looked up one by one.
	foldedRangeSteps = 4096
)

// boundedRegexp is a compiled regular expression. Matching takes time in proportion to the text, and
// at worst to the size of the program, which is bounded for that.
type boundedRegexp struct {
	*regexp.Regexp
	size int // in instructions
}

func compileRegexp(pattern string) (*boundedRegexp, error) {
	return compileRegexpWithCost(pattern, func(int) {})
}

// compileRegexpWithCost is compileRegexp for many of them. It calls spend with what one costs, in steps
// like those of [costBudget].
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
	spend(len(program.Inst) / 2)
	if len(program.Inst) > maxRegexpProgram {
		return nil, errors.New("its repeat counts are too large")
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	return &boundedRegexp{Regexp: re, size: len(program.Inst)}, nil
}

// estimateParseSteps is what a regular expression may cost to parse, before it is known what is in it.
func estimateParseSteps(pattern string) int {
	steps := 1 + 2*len(pattern)
	beyondASCII := strings.ContainsFunc(pattern, func(r rune) bool { return r >= 0x80 }) ||
		strings.Contains(pattern, `\x{`)
	if beyondASCII && strings.Contains(pattern, "(?") {
		steps += foldedRangeSteps * strings.Count(pattern, "-")
	}
	return steps
}

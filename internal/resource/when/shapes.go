package when

import (
	"regexp/syntax"
	"slices"
	"strings"
)

const (
	// maxListedClassSize is the size up to which a class such as [12] counts as a list of alternatives.
	maxListedClassSize = 8
	// maxCombinations bounds the combinations of alternatives, which would otherwise grow exponentially.
	maxCombinations = 64
)

// wildcardFormsOf describes what some regular expressions match, as "shapes": strings with * in place of whatever
// varies. The shapes do not depend on how an expression is grouped: both ^/api(/.*)$ and ^/api/(.*)$ have the shape
// /api/*.
func wildcardFormsOf(patterns []string) []string {
	var s shaper
	for _, pattern := range patterns {
		if re, err := syntax.Parse(pattern, syntax.Perl); err == nil { // the matcher itself reports an invalid one
			whole := s.expand(re)
			s.finished = append(s.finished, whole...)
		}
	}
	return s.finished
}

// shaper expands regular expressions.
type shaper struct {
	// finished has the shapes that are complete. Where there are too many combinations, each covers only a part of an
	// expression.
	finished []string
}

// expand returns the shapes of an expression. Shapes that have to be cut short go to s.finished instead.
func (s *shaper) expand(re *syntax.Regexp) []string {
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase != 0 {
			return []string{strings.ToLower(string(re.Rune))}
		}
		return []string{string(re.Rune)}
	case syntax.OpCharClass:
		return classMembers(re.Rune)
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return []string{"*"}
	case syntax.OpCapture, syntax.OpConcat:
		shapes := []string{""}
		for _, sub := range re.Sub {
			shapes = s.join(shapes, s.expand(sub))
		}
		return shapes
	case syntax.OpAlternate:
		var shapes []string
		for _, sub := range re.Sub {
			shapes = append(shapes, s.expand(sub)...)
		}
		return shapes
	case syntax.OpQuest: // optional: with it or without it
		return append(s.expand(re.Sub[0]), "")
	case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		oneRepetition := s.expand(re.Sub[0])
		hasLongShape := slices.ContainsFunc(oneRepetition, func(shape string) bool { return len(shape) > 1 })
		if len(oneRepetition) > 1 && !hasLongShape {
			return []string{"*"} // as in [a-f]+, single letters are not worth listing
		}
		shapes := s.join(oneRepetition, []string{"*"})
		if re.Op == syntax.OpStar || (re.Op == syntax.OpRepeat && re.Min == 0) { // it may also occur zero times
			shapes = append(shapes, "*")
		}
		return shapes
	}
	return []string{""} // an anchor, such as ^
}

// join returns each of the shapes in first followed by each in second. If that would give too many combinations, it
// adds those in first, followed by *, to s.finished, and joins a single * to second instead. It sorts second in place.
func (s *shaper) join(first, second []string) (joined []string) {
	slices.Sort(second)
	second = slices.Compact(second)
	if len(first)*len(second) > max(maxCombinations, len(first), len(second)) {
		pieces := s.join(first, []string{"*"})
		s.finished = append(s.finished, pieces...)
		first = []string{"*"}
	}

	for _, head := range first {
		for _, tail := range second {
			if strings.HasSuffix(head, "*") { // two stars in a row become one
				tail = strings.TrimPrefix(tail, "*")
			}
			joined = append(joined, head+tail)
		}
	}
	return joined
}

// classMembers returns the characters of a small character class, and * for a large one. ranges has pairs of a first
// and a last character.
func classMembers(ranges []rune) (members []string) {
	for pair := range slices.Chunk(ranges, 2) {
		for c := pair[0]; c <= pair[1]; c++ {
			members = append(members, string(c))
			if len(members) > maxListedClassSize {
				return []string{"*"}
			}
		}
	}
	return members
}

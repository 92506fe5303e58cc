package overlap

import (
	"encoding/binary"
	"regexp/syntax"
	"slices"
	"unicode"
)

// Budget limits work, because comparing regular expressions can take exponential time. A unit is one step in
// an index or an automaton. Once the budget is exhausted, results are incomplete.
type Budget int

// Spend deducts n units and reports whether they were available.
func (b *Budget) Spend(n int) bool {
	*b -= Budget(n)
	return !b.Exhausted()
}

// Grant adds n units, unless the budget is already exhausted.
func (b *Budget) Grant(n int) {
	if !b.Exhausted() {
		*b += Budget(n)
	}
}

// Exhausted reports whether work was abandoned.
func (b *Budget) Exhausted() bool { return *b < 0 }

// exhaust marks the work as abandoned, and its results as incomplete.
func (b *Budget) exhaust() { *b = -1 }

// maxStates bounds the memory of one search.
const maxStates = 20_000

// FindExample returns a string that is in both a and b, and that no other pattern takes first. findRival is called with
// each candidate, and returns the set that takes precedence there, or nil to accept the candidate. The search is then
// repeated without the members of that set.
func FindExample(a, b *Set, budget *Budget, findRival func(candidate string) *Set) (example string, ok bool) {
	// A literal set has one member, which is then the only candidate.
	for _, s := range []*Set{a, b} {
		if s.isLiteral {
			return s.patternOrLiteral, findRival(s.patternOrLiteral) == nil
		}
	}

	sets := []*Set{a, b}
	for {
		example, ok = search(sets, budget)
		if !ok {
			return "", false
		}

		rival := findRival(example)
		if rival == nil {
			return example, true
		}
		// The rival takes all of a or b.
		if rival.patternOrLiteral == a.patternOrLiteral || rival.patternOrLiteral == b.patternOrLiteral {
			return "", false
		}
		if slices.ContainsFunc(sets, func(s *Set) bool { return s.patternOrLiteral == rival.patternOrLiteral }) {
			return example, true // the caller's matcher disagrees with the sets: assume the worst
		}
		sets = append(sets, rival)
	}
}

// Within reports whether other has every member of s. It returns false if the budget does not suffice to tell.
func (s *Set) Within(other *Set, budget *Budget) bool {
	_, outside := search([]*Set{s, s, other}, budget)
	return !outside && !budget.Exhausted()
}

// requiredSets is how many of the sets of a search, from the first, must contain the string. The others must not.
const requiredSets = 2

// state is a state of the product automaton.
type state struct {
	previous *state     // nil at the start
	input    rune       // the rune that led here
	threads  [][]uint32 // for each set, its active instructions
}

// search returns a shortest string that is in the first two sets and in none of the others. It runs the automata of all
// sets side by side. If it cannot finish, it exhausts the budget.
func search(sets []*Set, budget *Budget) (string, bool) {
	start := &state{threads: make([][]uint32, len(sets))}
	for i, s := range sets {
		if s.compile() != nil {
			budget.exhaust()
			return "", false
		}
		start.threads[i] = s.addThread(nil, uint32(s.prog.Start), beginning, budget)
	}

	// This is a breadth-first search, so the first match is a shortest one.
	seen := map[string]bool{}
	queue := []*state{start}
	for len(queue) > 0 && !budget.Exhausted() {
		current := queue[0]
		queue = queue[1:]
		if current != start && current.accepts(sets, budget) { // the empty string is never a result
			return current.matchedText(), true
		}

		for _, r := range current.alphabet(sets) {
			next := current.step(sets, r, budget)
			if next == nil {
				continue
			}
			if key := next.key(); !seen[key] {
				seen[key] = true
				queue = append(queue, next)
			}
		}

		if len(seen) > maxStates {
			budget.exhaust()
		}
	}
	return "", false
}

const (
	beginning = syntax.EmptyBeginText | syntax.EmptyBeginLine
	ending    = syntax.EmptyEndText | syntax.EmptyEndLine
	midText   = syntax.EmptyOp(0) // neither the beginning nor the end
)

// addThread adds the instruction pc to the sorted list threads, with all that it reaches without input. at says whether
// the position is the beginning or the end of the text. Word boundaries are assumed to hold.
func (s *Set) addThread(threads []uint32, pc uint32, at syntax.EmptyOp, budget *Budget) []uint32 {
	i, found := slices.BinarySearch(threads, pc)
	if found || !budget.Spend(1) {
		return threads
	}

	threads = slices.Insert(threads, i, pc)
	switch inst := &s.prog.Inst[pc]; inst.Op {
	case syntax.InstAlt, syntax.InstAltMatch:
		return s.addThread(s.addThread(threads, inst.Out, at, budget), inst.Arg, at, budget)
	case syntax.InstNop, syntax.InstCapture:
		return s.addThread(threads, inst.Out, at, budget)
	case syntax.InstEmptyWidth:
		if syntax.EmptyOp(inst.Arg)&(beginning|ending)&^at == 0 { // all anchors that it needs hold here
			return s.addThread(threads, inst.Out, at, budget)
		}
	}
	return threads
}

// step returns the state after the input r. It returns nil if one of the first two sets cannot match any more, or if
// the budget is exhausted.
func (st *state) step(sets []*Set, r rune, budget *Budget) *state {
	var threadsBySet [][]uint32
	for i, s := range sets {
		if !budget.Spend(1 + len(st.threads[i])) {
			return nil
		}

		var threads []uint32
		for _, pc := range st.threads[i] {
			if inst := &s.prog.Inst[pc]; inst.MatchRune(r) {
				threads = s.addThread(threads, inst.Out, midText, budget)
			}
		}
		if threads == nil && i < requiredSets {
			return nil
		}
		threadsBySet = append(threadsBySet, threads)
	}
	return &state{previous: st, input: r, threads: threadsBySet}
}

// accepts reports whether the input so far is in the first two sets, and in none of the others.
func (st *state) accepts(sets []*Set, budget *Budget) bool {
	for i, s := range sets {
		var final []uint32
		for _, pc := range st.threads[i] {
			final = s.addThread(final, pc, ending, budget)
		}

		matches := slices.ContainsFunc(final, func(pc uint32) bool { return s.prog.Inst[pc].Op == syntax.InstMatch })
		mustMatch := i < requiredSets
		if matches != mustMatch {
			return false
		}
	}
	return true
}

// alphabet returns a rune from each range that the active instructions tell apart, a readable one first. For hosts, it
// returns all characters of a host name. x comes first, so that examples use it where any rune would do.
func (st *state) alphabet(sets []*Set) []rune {
	if sets[0].matchesHosts {
		return []rune("xabcdefghijklmnopqrstuvwyz0123456789-._")
	}

	// The runes of an instruction are the bounds of its ranges, so r+1 may be the first rune after one.
	runes := []rune{'x'}
	for i, s := range sets {
		for _, pc := range st.threads[i] {
			for _, r := range s.prog.Inst[pc].Rune {
				runes = append(runes, r, min(r+1, unicode.MaxRune), unicode.SimpleFold(r))
			}
		}
	}

	slices.SortFunc(runes[1:], func(a, b rune) int { return readability(a) - readability(b) })
	return slices.Compact(runes)
}

// readability returns a sort key that puts the runes below '0', which are punctuation and control characters, last.
func readability(r rune) int {
	if r < '0' {
		return 2*unicode.MaxRune - int(r)
	}
	return int(r)
}

// key encodes the active instructions, so that equal states have equal keys. A zero byte ends those of each set.
func (st *state) key() string {
	var key []byte
	for _, threads := range st.threads {
		for _, pc := range threads {
			key = binary.AppendUvarint(key, uint64(pc)+1)
		}
		key = append(key, 0)
	}
	return string(key)
}

// matchedText returns the input that leads from the start to this state.
func (st *state) matchedText() string {
	var runes []rune
	for ; st.previous != nil; st = st.previous {
		runes = append(runes, st.input)
	}
	slices.Reverse(runes)
	return string(runes)
}

package regex

import (
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/dlclark/regexp2/v2"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func pick(r *rand.Rand, from ...string) string { return from[r.IntN(len(from))] }

func randomPattern(r *rand.Rand, depth int) string {
	var b strings.Builder
	for range 1 + r.IntN(3) {
		atom := pick(
			r, "a", "B", "é", " ", ".", "-", `\w`, `\W`, `\s`, `\S`, `\d`, `\.`, `\x41`, `\u00a0`, `\n`, `\1`, "]",
			"[a-c]", "[^a]", `[^\s]`, `[\S-]`, `[\w-.]`, `[+-\s]`, `[\]a]`, "[[:a:]", "[^]", `[\b]`, `[^\W]`, "(?=a)",
			"(?i:b)",
		)
		if depth > 0 && r.IntN(2) == 0 {
			atom = pick(r, "(", "(?:") + randomPattern(r, depth-1) + ")"
		}

		b.WriteString(
			atom + pick(r, "", "", "*", "+", "?", "+?", "{2}", "{1,2}", "{01}", "{,2}") +
				pick(r, "", "", "", "", "", "|", `\b`, "$"),
		)
	}

	return b.String()
}

// A rejection by CompileLinear is final, so it must agree with the backtracking engine.
func TestLinearAgreesWithBacktracking(t *testing.T) {
	mark.Bulky(t)
	r, compared := seedtest.Rand(1, 2), 0
	for range 6000 {
		w := OriginalPattern{
			Source: pick(r, "", "^") + randomPattern(r, 1) + pick(r, "", "$"), Flags: pick(r, "", "i", "s", "m"),
		}
		linear := CompileLinear(w)
		if linear == nil {
			continue
		}

		m, err := NewMatcher(w.Source, w.Flags)
		if err != nil {
			continue
		}
		compared++

		for range 30 {
			text := ""
			for range r.IntN(6) {
				text += pick(
					r, "a", "A", "b", "B", "é", "É", " ", "\n", "\r", "\v", "\u00a0", "\u2028", "\ufeff", ".", "-", "1",
					"]", ":",
				)
			}
			if want, _ := m.re.MatchString(text); linear.MatchString(text) != want {
				t.Errorf("/%s/%s on %q: got %v", w.Source, w.Flags, text, !want)
			}
		}
	}
	if compared < 100 {
		t.Errorf("compared only %d patterns", compared)
	}
}

// Swapping the surrogates in a pattern and its input for other characters must not change the result.
func TestSurrogatesAreLikeOtherCodeUnits(t *testing.T) {
	r := seedtest.Rand(3, 4)
	swap := strings.NewReplacer(`\ud`, `\ub`)
	for range 500 {
		pattern := ""
		for range 1 + r.IntN(4) {
			pattern += pick(
				r, "a", ".", `\ud83d`, `\ude00`, `\ude01`, `[\ud800-\udbff]`, `[\udc00-\udfff]`, `[\ud800-\udfff]`,
				`[^\ude00]`,
				`[a\ud83d\ude00]`, `[a\ud83d\ude01]`,
			) + pick(r, "", "", "", "+", "?", "|")
		}

		source, _, err := Translate(OriginalPattern{Source: pattern})
		if err != nil {
			t.Fatal(err)
		}
		translated, swapped := regexp2.MustCompile(source, regexp2.ECMAScript), regexp2.MustCompile(
			swap.Replace(pattern), regexp2.ECMAScript,
		)

		for range 10 {
			var units, others []rune
			for range r.IntN(6) {
				c := []rune{'a', 0x4e00, 0xd83d, 0xde00, 0xde01}[r.IntN(5)]
				units = append(units, c)
				if utf16.IsSurrogate(c) {
					c -= 0x2000
				}
				others = append(others, c)
			}

			got, _ := translated.FindRunesMatch(units)
			want, _ := swapped.FindRunesMatch(others)
			if (got == nil) != (want == nil) {
				t.Errorf("/%s/ on %x: matched = %v, want %v", pattern, units, got != nil, want != nil)
				continue
			}
			if got == nil {
				continue
			}

			if got.RuneIndex != want.RuneIndex || got.RuneLength != want.RuneLength {
				t.Errorf("/%s/ on %x matched %d units at %d, want %d at %d",
					pattern, units, got.RuneLength, got.RuneIndex, want.RuneLength, want.RuneIndex)
			}
		}
	}
}

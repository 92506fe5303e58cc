package js

import (
	"strings"
	"testing"
)

// The results are those of the release that matched with Go's engine, except for the POSIX class in a valid pattern.
func TestPatternsOfEarlierReleases(t *testing.T) {
	for _, tt := range []struct{ pattern, match, other, warning string }{
		{`/^*.example.com$/`, "a.example.com", "example.org", "^* repeats"},
		{`new RegExp("^+a")`, "a", "ba", "^+ repeats"},
		{`/a$?\b*/`, "ab", "b", "$? repeats"},
		{`/(?<=a)?b/`, "b", "a", ")? repeats"},
		{`/(?!b){2}a/u`, "a", "b", "){ repeats"},
		{`/\101\x\8/u`, "Ax8", "A", `\101 is not valid`},
		{`/\p{Hyphen}/u`, "-", "a", `\p{Hyphen} is not valid`},
		{`/^[[:digit:]*+]$/`, "7", "d", "POSIX"},
		{`/(?=a)(?#note)a/`, "a", "b", "(?#"},
		{`/(?!c)(?>a+)[ab]/`, "aab", "aa", "(?>"},
		{`/(?=.)(a)?(?(1)b|c)/`, "ab", "b", "(?("},
		{`/[[:punct:]]/`, "p]", "!", "POSIX"},
		{`/[^*][$*]\$*(a)\1(?=b)/u`, "a$aab", "a", ""},
	} {
		e, src := newTestEngine(), ts(
			"const re =\n"+tt.pattern+"\nexport const requestHandler = () => String([re.test('"+tt.match+
				"'), re.test('"+tt.other+"')])",
		)
		if res := call(t, e, unhurried, src); res.err != nil || res.value != "true,false" {
			t.Errorf("%s: got %q, %v", tt.pattern, res.value, res.err)
		}

		for _, src := range []Source{src, ts("export const helper = () =>\n" + tt.pattern)} {
			if got := strings.Join(warningsOf(e, src), "\n"); !strings.Contains(got, tt.warning) ||
				strings.HasPrefix(got, "main.ts:2:1: ") != (tt.warning != "") {
				t.Errorf("%s: warnings %q", src.Code, got)
			}
		}
	}
}

func TestPatternBuiltAtRunTimeWarns(t *testing.T) {
	e := newTestEngine()
	src := ts(`export const requestHandler = () => RegExp(String("a") + "\\z").source`)
	if res := call(t, e, unhurried, src); res.err != nil || !res.vm.prog.patternWarned.Load() {
		t.Errorf("no warning; error %v", res.err)
	}
}

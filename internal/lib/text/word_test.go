package text

import "testing"

func TestCleanCredential(t *testing.T) {
	const word = "a b='c'"
	for name, s := range map[string]string{
		"as it is":                 word,
		"with space around":        " \t" + word + "\r\n",
		"in quotes":                `"` + word + `"`,
		"in single quotes":         "'" + word + "' ",
		"with a byte-order mark":   "\ufeff" + word + "\n",
		"in UTF-16, as in Windows": "\xff\xfea\x00 \x00b\x00=\x00'\x00c\x00'\x00\r\x00\n\x00",
	} {
		if got := CleanCredential(s); got != word {
			t.Errorf("%s: CleanCredential(%q) = %q, want %q", name, s, got, word)
		}
	}

	for _, s := range []string{"", `"`, `"a'`, `"a"b`, "\xff"} {
		if got := CleanCredential(s); got != s {
			t.Errorf("CleanCredential(%q) = %q, want it unchanged", s, got)
		}
	}
}

package node

import "testing"

func TestHideSecrets(t *testing.T) {
	secrets := []string{"tok_4f9a8b7c6d5e\n", `{"user": "ada", "password": "correct-horse"}`, "a b&c", "3"}
	for message, want := range map[string]string{
		"Error: rates: 503":                  "Error: rates: 503",
		"Error: tok_4f9a8b7c6d5e is expired": "Error: [secret] is expired",
		"Error: tok_4f9a8... is expired":     "Error: [secret]... is expired",
		"Error: wrong: correct-horse":        "Error: wrong: [secret]",
		"Error: key=a+b%26c, or a b&c":       "Error: key=[secret], or [secret]",
		"Basic YWRhOnRva180ZjlhOGI3YzZkNWU=": "Basic YWRhOnRv[secret]=",
	} {
		if got := hideSecrets(message, secrets); got != want {
			t.Errorf("hideSecrets(%q) = %q, want %q", message, got, want)
		}
	}
}

package keyring

// In all formats, a data key may be encrypted under another spelling of the configured key than today's: with or
// without quotes, a comma or a byte-order mark, or in another encoding. This file lists those spellings.

import (
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// spellingVariantsOf returns [KEK.spellingVariants] for the configured text of a key.
func spellingVariantsOf(key string) (variants []*KEK) {
	// Remove quotes, a byte-order mark, and a comma such as that between two keys in a Caddyfile.
	bareKey := strings.TrimSuffix(text.CleanCredential(narrowed(key)), ",")
	if bareKEK, err := parseLiteralKEK(bareKey); err == nil && bareKey != key {
		variants = append(variants, bareKEK)
	}

	forms := [...]string{
		`"` + bareKey + `"`,
		"'" + bareKey + "'",
		"\ufeff" + bareKey,
		bareKey + ",",
		fromPowerShell(bareKey),
	}
	for _, form := range forms {
		if form != key {
			variants = append(variants, &KEK{passphrase: []byte(form)})
		}
	}
	return variants
}

// narrowed returns the text of an ASCII key that was saved as UTF-32, or as UTF-16 without a byte-order mark. Up to
// 0.11.0, such a file also opened what its text had encrypted. A key that is valid text stays as it is.
func narrowed(key string) string {
	if _, err := text.DecodeCredential(key); err == nil || !strings.Contains(key, "\x00") {
		return key
	}
	return strings.NewReplacer("\x00", "", "\xff\xfe", "", "\xfe\xff", "").Replace(key)
}

// fromPowerShell returns what `"key" > file` writes in Windows PowerShell for an ASCII key: a byte-order mark, and then
// the key and a line ending in UTF-16LE.
func fromPowerShell(key string) string {
	// Replacing "" puts a zero byte around each character. [1:] drops the first.
	return "\xff\xfe" + strings.ReplaceAll(key+"\r\n", "", "\x00")[1:]
}

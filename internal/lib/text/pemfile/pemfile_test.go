package pemfile

import (
	"bytes"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// block is one that pem.Encode writes, with content of a certain length, which ends with padding or not.
func block(kind string, size int) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes.Repeat([]byte{0xfb, 0xef}, size)}))
}

var (
	own   = block("CERTIFICATE", 200)
	other = block("CERTIFICATE", 151)
)

// However people and programs save a chain, it has both certificates.
func TestChainIsReadHoweverItWasSaved(t *testing.T) {
	const mark = "\ufeff"
	both := own + other
	tests := map[string]string{
		"as written":                    both,
		"without a line break between":  strings.TrimSpace(own) + other,
		"a dash lost while copying":     both[1:],
		"a byte-order mark first":       mark + both,
		"a byte-order mark between":     own + mark + other,
		"Windows' line ends":            strings.ReplaceAll(both, "\n", "\r\n"),
		"the line ends of an old Mac":   strings.ReplaceAll(both, "\n", "\r"),
		"empty lines":                   strings.ReplaceAll(both, "\n", "\n\n"),
		"indented":                      "  " + strings.ReplaceAll(both, "\n", "\n  "),
		"text around":                   "subject: CN = a\n" + own + "issuer: BEGIN\n" + other + "end",
		"one commented out":             own + "# " + strings.ReplaceAll(own, "\n", "\n# ") + "\n" + other,
		"line breaks written out":       strings.ReplaceAll(both, "\n", `\n`),
		"Windows' written out":          strings.ReplaceAll(both, "\n", `\r\n`),
		"written out twice":             strings.ReplaceAll(both, "\n", `\\n`),
		"on one line with spaces":       strings.ReplaceAll(both, "\n", " "),
		"on one line":                   strings.ReplaceAll(both, "\n", ""),
		"as a literal of a program":     `"` + strings.ReplaceAll(both, "\n", `\n"`+"\n"+`"`) + `"`,
		"slashes as PHP escapes them":   strings.ReplaceAll(both, "/", `\/`),
		"spaces that cannot be broken":  strings.ReplaceAll(both, "\n", "\u00a0\n"),
		"without the padding of base64": strings.ReplaceAll(both, "=", ""),
	}

	want, _ := pem.Decode([]byte(own))
	last, _ := pem.Decode([]byte(other))
	for name, text := range tests {
		t.Run(name, func(t *testing.T) {
			got, err := Decode(text)
			if err != nil {
				t.Fatal(err)
			}
			for _, b := range got {
				b.Headers = want.Headers
			}
			if diff := cmp.Diff([]*pem.Block{want, last}, got); diff != "" {
				t.Errorf("blocks (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDamagedPEMIsExplained(t *testing.T) {
	tests := map[string]struct{ text, want string }{
		"cut off at the end": {
			own + other[:len(other)-10], "is damaged: block 2, CERTIFICATE, has no line -----END CERTIFICATE-----",
		},
		"cut off between": {
			own[:len(own)-30] + other, "is damaged: block 1, CERTIFICATE, has no line -----END CERTIFICATE-----",
		},
		"copied too late": {
			own + other[30:], "is damaged: block 2 has a line -----END CERTIFICATE----- but no BEGIN line",
		},
		"ended by another": {
			strings.Replace(own, "END CERTIFICATE", "END PRIVATE KEY", 1),
			"is damaged: block 1 has a line -----END PRIVATE KEY----- but no BEGIN line",
		},
		"a character is missing": {
			own + strings.Replace(other, "++", "+", 1),
			"is damaged: block 2, CERTIFICATE, is not base64: a part is missing or was changed",
		},
		"a part left out": {
			own + other[:60] + "…" + other[60:],
			"is damaged: block 2, CERTIFICATE, is not base64: a part is missing or was changed",
		},
		"nothing in it": {
			own + "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n",
			"is damaged: block 2, CERTIFICATE, is empty",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got, err := Decode(tt.text); err == nil || err.Error() != tt.want {
				t.Errorf("got %d blocks and %v, want: %s", len(got), err, tt.want)
			}
		})
	}
}

func TestPrivateKey(t *testing.T) {
	plain := block("EC PRIVATE KEY", 30)
	old := "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA\n-----END RSA PRIVATE KEY-----\n"
	const protected = "must not be encrypted with a passphrase"
	tests := map[string]struct{ text, want string }{
		"alone":                        {plain, ""},
		"behind the curve":             {block("EC PARAMETERS", 3) + plain, ""},
		"behind the certificate":       {own + plain, ""},
		"encrypted":                    {block("ENCRYPTED PRIVATE KEY", 30), protected},
		"encrypted long ago":           {old, protected},
		"encrypted long ago, one line": {strings.ReplaceAll(old, "\n", " "), protected},
		"none":                         {own, "must have a private key in PEM"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			blocks, err := Decode(tt.text)
			if err != nil {
				t.Fatal(err)
			}
			key, err := PrivateKey(blocks)
			if tt.want != "" {
				if err == nil || err.Error() != tt.want {
					t.Errorf("PrivateKey = %v, %v, want the error %q", key, err, tt.want)
				}
				return
			}

			if err != nil {
				t.Fatalf("PrivateKey = %v, want the key", err)
			}
			if key.Type != "EC PRIVATE KEY" {
				t.Errorf("PrivateKey chose the block %q, want EC PRIVATE KEY", key.Type)
			}
		})
	}
}

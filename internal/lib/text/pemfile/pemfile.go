// Package pemfile reads PEM in the forms in which people paste it: joined without line breaks, indented, on one line,
// with \n written out, or with a byte-order mark in between. [encoding/pem] silently skips such blocks. Here, each
// BEGIN line gives a block or an error.
package pemfile

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

var (
	// boundaryPattern matches the line that begins or ends a block. There need not be a line break between two of them.
	boundaryPattern = regexp.MustCompile(`-+ ?(BEGIN|END) ([A-Z0-9 ]*[A-Z0-9]) ?-{1,5}`)
	// escapePattern matches a line break or a tab that is written out, as in an environment variable.
	escapePattern = regexp.MustCompile(`\\+[nrt]`)
)

// Has reports whether text has a line that begins or ends a block.
func Has(text string) bool { return boundaryPattern.MatchString(text) }

// MixesEncodings reports whether a file has a block in UTF-8 beside text in UTF-16. In either encoding, the other part
// would be noise between blocks, which is skipped.
func MixesEncodings(content string) bool {
	const utf16Begin = "-\x00B\x00E\x00G\x00I\x00N\x00" // in both byte orders
	if !strings.Contains(content, "-----BEGIN ") {
		return false
	}
	return strings.Contains(content, utf16Begin) || strings.HasPrefix(content, "\xff\xfe")
}

// MixedEncodings explains [MixesEncodings]. The caller puts the name of the text in front.
const MixedEncodings = "mixes UTF-8 and UTF-16, as >> does in Windows PowerShell; " +
	"join the original files again, with Get-Content a.pem, b.pem | Set-Content both.pem"

// Decode reads all blocks. An error says which block is damaged, without repeating the text. It reads like "is
// damaged: …", so the caller puts the name of the text in front.
func Decode(text string) ([]*pem.Block, error) {
	var blocks []*pem.Block
	contentStart := -1 // where the content of the open block begins, or -1 outside a block
	openType := ""
	for _, match := range boundaryPattern.FindAllStringSubmatchIndex(text, -1) {
		if endsInComment(text[:match[0]]) {
			continue
		}

		// match has the bounds of the whole line, of BEGIN or END, and of the block's type.
		begins := text[match[2]:match[3]] == "BEGIN"
		blockType := text[match[4]:match[5]]
		switch blockNumber := len(blocks) + 1; {
		case begins && contentStart >= 0:
			return nil, fmt.Errorf("is damaged: block %d, %s, has no line -----END %[2]s-----", blockNumber, openType)
		case begins:
			contentStart = match[1]
			openType = blockType
		case contentStart < 0 || blockType != openType:
			return nil, fmt.Errorf(
				"is damaged: block %d has a line -----END %s----- but no BEGIN line", blockNumber, blockType,
			)
		default:
			block, err := decode(openType, text[contentStart:match[0]])
			if err != nil {
				return nil, fmt.Errorf("is damaged: block %d, %s, %w", blockNumber, openType, err)
			}
			blocks = append(blocks, block)
			contentStart = -1
		}
	}

	if contentStart >= 0 {
		return nil, fmt.Errorf("is damaged: block %d, %s, has no line -----END %[2]s-----", len(blocks)+1, openType)
	}
	return blocks, nil
}

// endsInComment reports whether the last line of before is a comment.
func endsInComment(before string) bool {
	return strings.HasPrefix(strings.TrimSpace(before[strings.LastIndexByte(before, '\n')+1:]), "#")
}

// encryptedHeader is the header of a key that a passphrase protects.
const encryptedHeader = "Proc-Type"

// decode decodes the content of a block, and ignores its headers. For an encrypted key, it returns a block that has
// only the header which says so, and no data.
func decode(blockType, content string) (*pem.Block, error) {
	content = escapePattern.ReplaceAllString(content, "\n")
	if strings.Contains(content, encryptedHeader+":") {
		return &pem.Block{Type: blockType, Headers: map[string]string{encryptedHeader: "4,ENCRYPTED"}}, nil
	}

	var digits strings.Builder
	for line := range strings.Lines(content) {
		if !strings.Contains(line, ":") { // a line with a colon is a header
			digits.WriteString(strings.Map(dropSeparator, line))
		}
	}

	encoding := base64.StdEncoding
	if !strings.HasSuffix(digits.String(), "=") {
		encoding = base64.RawStdEncoding
	}
	data, err := encoding.DecodeString(digits.String())
	switch {
	case err != nil:
		return nil, errors.New("is not base64: a part is missing or was changed")
	case len(data) == 0:
		return nil, errors.New("is empty")
	}
	return &pem.Block{Type: blockType, Bytes: data}, nil
}

// dropSeparator is a mapping for [strings.Map] that removes what may stand between the digits of base64: white
// space, quotes, backslashes and invisible characters.
func dropSeparator(r rune) rune {
	if unicode.IsSpace(r) || unicode.In(r, unicode.Cf) || strings.ContainsRune("\"'\\", r) {
		return -1
	}
	return r
}

// PrivateKey finds the private key among blocks. As with [Decode], the caller puts the name of the text in front of an
// error.
func PrivateKey(blocks []*pem.Block) (*pem.Block, error) {
	for _, b := range blocks {
		switch {
		case b.Type == "ENCRYPTED PRIVATE KEY", b.Headers[encryptedHeader] != "":
			return nil, errors.New("must not be encrypted with a passphrase")
		case b.Type == "PRIVATE KEY", strings.HasSuffix(b.Type, " PRIVATE KEY"):
			return b, nil
		}
	}
	return nil, errors.New("must have a private key in PEM")
}

// PublicKey returns the first public key of a text, which may be that of a certificate.
func PublicKey(text string) (any, error) {
	blocks, err := Decode(text)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert.PublicKey, nil
		}
		if key, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
			return key, nil
		}
		if key, err := x509.ParsePKCS1PublicKey(block.Bytes); err == nil {
			return key, nil
		}
	}
	return nil, errors.New("must have a public key or a certificate in PEM")
}

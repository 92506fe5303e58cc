package resource

import (
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// This file converts revocation lists to PEM. Most CAs publish DER, and cfssl prints DER in base64.

// ClientCRLFromFile returns the content of a file for clientCRL as text, in which DER has become PEM.
func ClientCRLFromFile(content []byte) ([]byte, error) {
	if converted, isDER := derListsToPEM(content); isDER {
		if len(converted) > maxClientCRL {
			return nil, errClientCRLTooLarge
		}
		return converted, nil
	}

	decoded, err := text.DecodeToUTF8(content)
	if err != nil {
		return decoded, err
	}
	// Base64 has no end marker, so it is converted before placeholders join it with other files.
	return []byte(base64ListsToPEM(string(decoded))), nil
}

// derListsToPEM converts data that consists of one or more lists in DER.
func derListsToPEM(data []byte) (converted []byte, ok bool) {
	for len(data) > 0 {
		var list asn1.RawValue
		rest, err := asn1.Unmarshal(data, &list)
		if err != nil || list.Tag != asn1.TagSequence || !list.IsCompound || list.Class != asn1.ClassUniversal {
			return nil, false
		}

		converted = append(converted, pem.EncodeToMemory(&pem.Block{Type: crlBlockType, Bytes: list.FullBytes})...)
		data = rest
	}
	return converted, converted != nil
}

// base64ListsToPEM converts the lists in base64 that a value has outside of PEM blocks, and keeps the rest. Beside a
// block, they would otherwise be skipped like comments, and revoke nothing.
func base64ListsToPEM(value string) string {
	const dashes = "-----"

	parts := strings.Split(value, dashes)
	isInBlock := false
	for i, part := range parts {
		beginsBlock := strings.Contains(part, "BEGIN ")
		if !isInBlock && !beginsBlock {
			parts[i] = convertBareBase64(part)
		}
		isInBlock = beginsBlock
	}
	return strings.Join(parts, dashes)
}

// convertBareBase64 converts a text without PEM as a whole, or else those of its lines that are lists.
func convertBareBase64(bare string) string {
	if converted, ok := decodeBase64Lists(bare); ok {
		return converted
	}

	var result strings.Builder
	for line := range strings.Lines(bare) {
		if converted, ok := decodeBase64Lists(line); ok {
			line = converted
		}
		result.WriteString(line)
	}
	return result.String()
}

// decodeBase64Lists returns the PEM for a text that consists of lists in base64, and of white space.
func decodeBase64Lists(encoded string) (converted string, ok bool) {
	const byteOrderMark = "\uFEFF"
	digits := strings.Join(strings.Fields(strings.ReplaceAll(encoded, byteOrderMark, "")), "")

	// Joined lists have padding between them.
	var der []byte
	for piece := range strings.SplitSeq(digits, "=") {
		decoded, err := base64.RawStdEncoding.DecodeString(piece)
		if err != nil {
			return "", false
		}
		der = append(der, decoded...)
	}

	blocks, ok := derListsToPEM(der)
	return "\n" + string(blocks), ok
}

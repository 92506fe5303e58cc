package resource

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// attributeNames has the short names of attribute types, by OID. Distinguished names are user IDs, so an added entry
// would change who some users are.
var attributeNames = map[string]string{
	"2.5.4.3":                    "CN",
	"2.5.4.4":                    "SN",
	"2.5.4.5":                    "serialNumber",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "ST",
	"2.5.4.9":                    "street",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"2.5.4.12":                   "title",
	"2.5.4.13":                   "description",
	"2.5.4.15":                   "businessCategory",
	"2.5.4.17":                   "postalCode",
	"2.5.4.41":                   "name",
	"2.5.4.42":                   "GN",
	"2.5.4.46":                   "dnQualifier",
	"2.5.4.97":                   "organizationIdentifier",
	"0.9.2342.19200300.100.1.1":  "UID",
	"0.9.2342.19200300.100.1.25": "DC",
	"1.2.840.113549.1.9.1":       "emailAddress",
}

type nameAttribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// relativeNameSET is one part of a distinguished name. Its suffix makes encoding/asn1 expect a SET.
type relativeNameSET []nameAttribute

// DistinguishedName formats the DER of a subject or issuer as in RFC 4514, with all attributes in their order.
// pkix.Name keeps only one CN and reorders the rest, so it gives different names the same string.
func DistinguishedName(der []byte) string {
	var name []relativeNameSET
	if _, err := asn1.Unmarshal(der, &name); err != nil && len(der) > 0 {
		return fmt.Sprintf("#%X", der)
	}

	var parts []string
	for _, part := range slices.Backward(name) {
		var attributes []string
		for _, attribute := range slices.Backward(part) { // as OpenSSL does
			attributes = append(attributes, attribute.String())
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ",")
}

func (a nameAttribute) String() string {
	name, isKnown := attributeNames[a.Type.String()]
	if !isKnown {
		name = a.Type.String()
	}

	var value string
	_, err := asn1.Unmarshal(a.Value.FullBytes, &value)
	if !isKnown || err != nil || !utf8.ValidString(value) {
		return fmt.Sprintf("%s=#%X", name, a.Value.FullBytes)
	}
	return name + "=" + escapeAttribute(value)
}

// escapeAttribute escapes what RFC 4514 requires, and control characters, so that the name fits in a header or a line.
func escapeAttribute(value string) string {
	var escaped strings.Builder
	for i, r := range value {
		isOuterSpace := r == ' ' && (i == 0 || i == len(value)-1)
		switch {
		case strings.ContainsRune(`"+,;<>\`, r), isOuterSpace, r == '#' && i == 0:
			escaped.WriteString(`\` + string(r))
		case unicode.In(r, unicode.Cc, unicode.Bidi_Control):
			for _, b := range []byte(string(r)) {
				fmt.Fprintf(&escaped, `\%02X`, b)
			}
		default:
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}

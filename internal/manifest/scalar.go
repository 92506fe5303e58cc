package manifest

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// rawJSONTag is the tag of a scalar whose text is JSON. It is for strings that JSON can write and YAML cannot: those
// with an unpaired surrogate, which scripts produce when they cut an emoji in two.
const rawJSONTag = "!json"

// isPlainScalar reports whether a scalar has neither quotes nor a tag, so that YAML infers its type.
func isPlainScalar(node *yaml.Node) bool { return node.Style == 0 && node.Tag != "!" }

// scalarJSON converts a value that is not a mapping or a list.
func scalarJSON(node *yaml.Node) (json.RawMessage, error) {
	tag := node.ShortTag()
	if node.Style&yaml.TaggedStyle != 0 {
		return taggedScalarJSON(node, tag)
	}

	switch tag {
	case "!!null":
		return json.RawMessage("null"), nil
	case "!!bool":
		return json.RawMessage(strings.ToLower(node.Value)), nil
	case "!!float":
		if nonFinite.MatchString(node.Value) {
			return nil, errorAtNode(node, "%s is not a number in JSON; a string needs quotes", node.Value)
		}
	}

	if isPlainScalar(node) {
		if number := jsonNumber(node.Value); number != nil { // the parser takes very large numbers for strings
			return number, nil
		}
	}
	return mustMarshalJSON(node.Value), nil
}

// taggedScalarJSON converts a scalar with an explicit tag.
func taggedScalarJSON(node *yaml.Node, tag string) (json.RawMessage, error) {
	switch tag {
	case "!!str", "!!timestamp", "!":
		return mustMarshalJSON(node.Value), nil
	case "!!null":
		return json.RawMessage("null"), nil
	case "!!bool":
		if value := strings.ToLower(node.Value); value == "true" || value == "false" {
			return json.RawMessage(value), nil
		}
		return nil, errorAtNode(node, "a value with the tag !!bool must be true or false")
	case "!!int", "!!float":
		if number := jsonNumber(node.Value); number != nil {
			return number, nil
		}
		return nil, errorAtNode(node, "a value with the tag %s must be a valid JSON number, without leading zeros", tag)
	case "!!binary":
		data, err := base64.StdEncoding.DecodeString(withoutSpace(node.Value))
		if err != nil {
			return nil, errorAtNode(node, "a value with the tag !!binary must be base64")
		}
		if !utf8.Valid(data) {
			return nil, errorAtNode(node, "the tag !!binary has no JSON equivalent; remove it to get a base64 string")
		}
		return mustMarshalJSON(string(data)), nil
	case rawJSONTag:
		if !json.Valid([]byte(node.Value)) {
			return nil, errorAtNode(node, "a value with the tag %s must be JSON", rawJSONTag)
		}
		return json.RawMessage(node.Value), nil
	}
	return nil, checkTag(node) // given no known tags, it returns the error for an unsupported one
}

func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

// These match the numbers of YAML that JSON writes differently or not at all, and what only looks like a number.
var (
	nonFinite       = regexp.MustCompile(`^[-+]?\.(inf|Inf|INF|nan|NaN|NAN)$`)
	prefixedInteger = regexp.MustCompile(`^[-+]?0(x[0-9a-fA-F]+|o[0-7]+|b[01]+)$`)
	groupedDigits   = regexp.MustCompile(`^[-+]?[1-9][0-9]{0,2}(_[0-9]{3})+(\.[0-9]*)?$`)
	phoneNumber     = regexp.MustCompile(`^\+[0-9]{7,15}$`)
	// The groups are the sign, the whole part, the dot, the fraction and the exponent.
	decimal = regexp.MustCompile(`^([-+]?)([0-9]*)(\.?)([0-9]*)([eE][-+]?[0-9]+)?$`)
)

// jsonNumber converts a YAML number to JSON, and keeps its digits. It returns nil if text is not a number. Digits with
// a leading zero do not count as a number, because they are more likely a postcode, a phone number or a file mode than
// octal. A phone number with a country code, such as +4930123456, does not count either.
func jsonNumber(text string) json.RawMessage {
	if phoneNumber.MatchString(text) {
		return nil
	}
	// A number has a digit after its sign and dot.
	if start := strings.TrimLeft(text, "+-."); start == "" || start[0] < '0' || start[0] > '9' {
		return nil
	}

	if isJSONNumber(text) {
		return json.RawMessage(text)
	}
	if prefixedInteger.MatchString(text) {
		n, ok := new(big.Int).SetString(text, 0)
		if !ok {
			return nil
		}
		return json.RawMessage(n.String())
	}
	if groupedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, "_", "")
	}
	return decimalToJSON(text)
}

// decimalToJSON converts a decimal number such as +.5 or 1.e3 to JSON. It returns nil if text is not such a number.
func decimalToJSON(text string) json.RawMessage {
	parts := decimal.FindStringSubmatch(text)
	if parts == nil {
		return nil
	}
	sign, whole, dot, fraction, exponent := parts[1], parts[2], parts[3], parts[4], parts[5]
	if whole == "" && fraction == "" {
		return nil
	}

	// JSON has no plus sign, and needs digits on both sides of a dot.
	sign = strings.TrimPrefix(sign, "+")
	whole = cmp.Or(whole, "0")
	if fraction == "" {
		dot = ""
	}
	if number := sign + whole + dot + fraction + exponent; isJSONNumber(number) {
		return json.RawMessage(number)
	}
	return nil
}

// isJSONNumber reports whether text is a valid JSON number.
func isJSONNumber(text string) bool {
	return text != "" && (text[0] == '-' || (text[0] >= '0' && text[0] <= '9')) && json.Valid([]byte(text))
}

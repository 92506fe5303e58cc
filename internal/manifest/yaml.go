package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// YAMLFromJSON converts JSON to a YAML node that keeps the order of members and the digits of numbers.
func YAMLFromJSON(data json.RawMessage) (*yaml.Node, error) { return nodeFromJSON(data, 1) }

// EncodeYAML writes a tree as text.
func EncodeYAML(node *yaml.Node) ([]byte, error) {
	return yaml.Dump(node, yaml.WithIndent(2), yaml.WithCompactSeqIndent(false), yaml.WithLineWidth(-1))
}

// nodeBuilder builds YAML nodes from the tokens of JSON.
type nodeBuilder struct {
	dec   *json.Decoder
	lines lineCounter
}

// nodeFromJSON converts JSON that begins on the given line to a YAML node.
func nodeFromJSON(data json.RawMessage, line int) (*yaml.Node, error) {
	builder := &nodeBuilder{dec: json.NewDecoder(bytes.NewReader(data)), lines: lineCounter{text: data, line: line}}
	builder.dec.UseNumber()
	return builder.nextNode()
}

// nextNode converts the next JSON value.
func (b *nodeBuilder) nextNode() (*yaml.Node, error) {
	start := b.dec.InputOffset()
	token, err := b.dec.Token()
	if err != nil {
		return nil, err
	}

	line := b.lines.advanceTo(int(b.dec.InputOffset()))
	switch v := token.(type) {
	case json.Delim:
		return b.containerNode(v, line)
	case json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!float", Value: v.String(), Line: line}, nil
	case bool:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: string(mustMarshalJSON(v)), Line: line}, nil
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null", Line: line}, nil
	}

	// The token is a string. The decoder replaces an unpaired surrogate with U+FFFD, so a string with one keeps its
	// JSON spelling.
	text, _ := token.(string)
	literal := b.lines.text[start:b.dec.InputOffset()]
	literal = literal[bytes.IndexByte(literal, '"'):] // skip any separator and white space before the string
	if strings.ContainsRune(text, utf8.RuneError) && bytes.Contains(bytes.ToLower(literal), []byte(`\ud`)) {
		return &yaml.Node{
			Kind:  yaml.ScalarNode,
			Tag:   rawJSONTag,
			Value: string(literal),
			Style: yaml.TaggedStyle | yaml.SingleQuotedStyle,
			Line:  line,
		}, nil
	}
	return stringNode(text, line), nil
}

// containerNode converts the rest of an array or object, whose opening bracket has been read on the given line.
func (b *nodeBuilder) containerNode(opening json.Delim, line int) (*yaml.Node, error) {
	node := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Line: line}
	if opening == '{' {
		node.Kind = yaml.MappingNode
		node.Tag = "!!map"
	}
	for b.dec.More() { // in an object, names and values alternate
		child, err := b.nextNode()
		if err != nil {
			return nil, err
		}
		node.Content = append(node.Content, child)
	}
	if len(node.Content) == 0 {
		node.Style = yaml.FlowStyle
	}

	_, err := b.dec.Token() // the closing bracket
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return node, err
}

// stringNode returns a node whose style makes sure that it is read back as that string, also by readers of YAML 1.1.
func stringNode(text string, line int) *yaml.Node {
	node := &yaml.Node{Kind: yaml.ScalarNode, Value: text, Line: line}
	readsAsString := node.ShortTag() == "!!str" // without quotes
	node.Tag = "!!str"

	switch {
	case strings.Contains(text, "\n") && hasPlainLines(text):
		node.Style = yaml.LiteralStyle
	case text == "", !readsAsString, strings.ContainsFunc(text, isUnprintable),
		yaml11NonString.MatchString(text), jsonNumber(text) != nil:
		node.Style = yaml.DoubleQuotedStyle
	}
	return node
}

// yaml11NonString matches what YAML 1.1 reads as a boolean, or as a number in base 60.
var yaml11NonString = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?)$`)

// hasPlainLines reports whether every line of text is non-empty, has no white space at either end, and has only visible
// characters.
func hasPlainLines(text string) bool {
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if line == "" || line != strings.TrimSpace(line) || strings.ContainsFunc(line, isUnprintable) {
			return false
		}
	}
	return true
}

func isUnprintable(r rune) bool { return r != ' ' && !unicode.IsGraphic(r) }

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

// YAML converts JSON to a tree of YAML that keeps the order of members and the digits of numbers.
func YAML(data json.RawMessage) (*yaml.Node, error) { return treeOf(data, 1) }

// EncodeYAML writes a tree as text.
func EncodeYAML(node *yaml.Node) ([]byte, error) {
	return yaml.Dump(node, yaml.WithIndent(2), yaml.WithCompactSeqIndent(false), yaml.WithLineWidth(-1))
}

// tree makes a tree of JSON.
type tree struct {
	dec   *json.Decoder
	lines lineCounter
}

// treeOf converts JSON that begins on a line.
func treeOf(data json.RawMessage, line int) (*yaml.Node, error) {
	t := &tree{dec: json.NewDecoder(bytes.NewReader(data)), lines: lineCounter{text: data, line: line}}
	t.dec.UseNumber()
	return t.node()
}

func (t *tree) node() (*yaml.Node, error) {
	before := t.dec.InputOffset()
	token, err := t.dec.Token()
	if err != nil {
		return nil, err
	}
	line := t.lines.lineAt(int(t.dec.InputOffset()))
	switch v := token.(type) {
	case json.Delim:
		node := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Line: line}
		if v == '{' {
			node.Kind = yaml.MappingNode
			node.Tag = "!!map"
		}
		for t.dec.More() { // in an object, names and values take turns
			child, err := t.node()
			if err != nil {
				return nil, err
			}
			node.Content = append(node.Content, child)
		}
		if len(node.Content) == 0 {
			node.Style = yaml.FlowStyle
		}
		_, err := t.dec.Token()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return node, err
	case json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!float", Value: v.String(), Line: line}, nil
	case bool:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: string(jsonOf(v)), Line: line}, nil
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null", Line: line}, nil
	}
	text, _ := token.(string)
	literal := t.lines.text[before:t.dec.InputOffset()]
	literal = literal[bytes.IndexByte(literal, '"'):]
	if strings.ContainsRune(text, utf8.RuneError) && bytes.Contains(bytes.ToLower(literal), []byte(`\ud`)) {
		return &yaml.Node{
			Kind:  yaml.ScalarNode,
			Tag:   jsonTag,
			Value: string(literal),
			Style: yaml.TaggedStyle | yaml.SingleQuotedStyle,
			Line:  line,
		}, nil
	}
	return textNode(text, line), nil
}

// textNode writes a text so that it is read as that text, by readers of YAML 1.1 too.
func textNode(text string, line int) *yaml.Node {
	node := &yaml.Node{Kind: yaml.ScalarNode, Value: text, Line: line}
	isText := node.ShortTag() == "!!str" // without quotes
	node.Tag = "!!str"
	switch {
	case strings.Contains(text, "\n") && plainLines(text):
		node.Style = yaml.LiteralStyle
	case text == "", !isText, strings.ContainsFunc(text, unusual), otherwise.MatchString(text), numberOf(text) != nil:
		node.Style = yaml.DoubleQuotedStyle
	}
	return node
}

// otherwise is what YAML 1.1 takes for a boolean, or for a number with the base 60.
var otherwise = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?)$`)

// plainLines tells whether no line of a text begins or ends with white space, or is empty, and all
// characters can be seen.
func plainLines(text string) bool {
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if line == "" || line != strings.TrimSpace(line) || strings.ContainsFunc(line, unusual) {
			return false
		}
	}
	return true
}

func unusual(r rune) bool { return r != ' ' && !unicode.IsGraphic(r) }

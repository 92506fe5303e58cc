package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"

	"go.yaml.in/yaml/v4"
)

// parse reads the trees in a text: those of JSON, if it is that, and else those of YAML. JSON is
// nearly YAML, but not where it matters: a parser of YAML refuses some of its escapes. Errors have
// no file.
func parse(text []byte) ([]*yaml.Node, error) {
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n")) // of files that were joined
	looksLikeJSON := objectStart.Match(text)
	var wrong error
	if looksLikeJSON {
		var trees []*yaml.Node
		trees, wrong = parseJSON(text)
		if wrong == nil || errors.Is(wrong, errNoNumber) ||
			errors.Is(wrong, errComment) {
			return trees, wrong
		}
	}
	trees, err := parseYAML(text)
	if err != nil && looksLikeJSON {
		return nil, wrong
	}
	return trees, err
}

// objectStart is how JSON begins, with the comments that it cannot have.
var objectStart = regexp.MustCompile(`^\s*((//.*|/\*(?s:.*?)\*/)\s*)*\{`)

// JSON converts a text of one value, YAML or JSON, that lists no resources. The order of keys and the digits
// of numbers stay. An error is an [Error] without a file if it has a line.
func JSON(text []byte) (json.RawMessage, error) {
	trees, err := parse(text)
	if err != nil {
		return nil, err
	}
	if len(trees) == 0 {
		return nil, errors.New("the document is empty")
	}
	if len(trees) > 1 {
		return nil, fmt.Errorf("there must be one document, not %d", len(trees))
	}
	return new(converter).toJSON(trees[0])
}

// parseJSON reads one value after the other.
func parseJSON(text []byte) ([]*yaml.Node, error) {
	var trees []*yaml.Node
	lines := &lines{text: text, line: 1}
	for dec := json.NewDecoder(bytes.NewReader(text)); ; {
		var value json.RawMessage
		err := dec.Decode(&value) // which also bounds its depth
		if errors.Is(err, io.EOF) {
			return trees, nil
		}
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			at := int(syntax.Offset) - 1
			return nil, &Error{Line: lines.at(at), Err: NotJSON(text[at:], err)}
		}
		if err != nil {
			return nil, &Error{Line: lines.at(len(text)), Err: errors.New("unexpected end of JSON input")}
		}
		lines.at(int(dec.InputOffset()) - len(value))
		tree, err := treeOf(value, lines.line)
		if err != nil {
			return nil, err
		}
		trees = append(trees, tree)
	}
}

// What a parser of YAML would take for a text, in a file that is JSON otherwise.
var (
	errNoNumber = errors.New("NaN and Infinity are not valid JSON numbers; write null or a quoted string")
	errComment  = errors.New("JSON has no comments; YAML comments begin with #")
	errFence    = errors.New("``` is a Markdown code fence: remove these lines")
)

// comment is one of JavaScript. A path such as /* is none.
var comment = regexp.MustCompile(`^(//|/\*[^\],]*\*/)`)

// NotJSON says what is wrong with a text that is JSON up to what is behind, where a decoder gave err.
func NotJSON(behind []byte, err error) error {
	switch {
	case bytes.HasPrefix(behind, []byte("NaN")), bytes.HasPrefix(behind, []byte("Infinity")):
		return errNoNumber
	case comment.Match(behind):
		return errComment
	case fence.Match(behind):
		return errFence
	}
	return err
}

// version finds the directive that says that a document is YAML 1.2, between documents or before
// the first. The parser reads 1.2 without it, and refuses it.
var version = regexp.MustCompile(`(?m)((?:\A|^\.\.\..*\n)(?:[%#].*\n|\s*\n)*%YAML 1\.)[0-9]+`)

func parseYAML(text []byte) ([]*yaml.Node, error) {
	source := text
	if bytes.Contains(text, []byte("%YAML")) { // fast path: the expression is slow on large files
		source = version.ReplaceAll(text, []byte("${1}1"))
	}
	loader, err := yaml.NewLoader(bytes.NewReader(source))
	if err != nil {
		return nil, err
	}
	var trees []*yaml.Node
	for {
		var doc yaml.Node
		err := loader.Load(&doc)
		if errors.Is(err, io.EOF) {
			return trees, nil
		}
		if err != nil {
			return nil, explain(text, err)
		}
		trees = append(trees, doc.Content...)
	}
}

// lines counts the lines of a text, forwards.
type lines struct {
	text []byte
	line int // of what is at done
	done int
}

func (l *lines) at(offset int) int {
	offset = min(offset, len(l.text))
	if offset > l.done {
		l.line += bytes.Count(l.text[l.done:offset], []byte("\n"))
		l.done = offset
	}
	return l.line
}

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
	var jsonErr error
	if looksLikeJSON {
		var trees []*yaml.Node
		trees, jsonErr = parseJSON(text)
		if jsonErr == nil || errors.Is(jsonErr, errNoNumber) || errors.Is(jsonErr, errComment) {
			return trees, jsonErr
		}
	}
	trees, err := parseYAML(text)
	if err != nil && looksLikeJSON {
		return nil, jsonErr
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
	lines := &lineCounter{text: text, line: 1}
	for dec := json.NewDecoder(bytes.NewReader(text)); ; {
		var value json.RawMessage
		err := dec.Decode(&value) // which also bounds its depth
		if errors.Is(err, io.EOF) {
			return trees, nil
		}
		if syntaxErr, ok := errors.AsType[*json.SyntaxError](err); ok {
			offset := int(syntaxErr.Offset) - 1
			return nil, &Error{Line: lines.lineAt(offset), Err: NotJSON(text[offset:], err)}
		}
		if err != nil {
			return nil, &Error{Line: lines.lineAt(len(text)), Err: errors.New("unexpected end of JSON input")}
		}
		lines.lineAt(int(dec.InputOffset()) - len(value))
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

// jsComment is one of JavaScript. A path such as /* is none.
var jsComment = regexp.MustCompile(`^(//|/\*[^\],]*\*/)`)

// NotJSON says what is wrong with a text that is JSON up to what is behind, where a decoder gave err.
func NotJSON(rest []byte, err error) error {
	switch {
	case bytes.HasPrefix(rest, []byte("NaN")), bytes.HasPrefix(rest, []byte("Infinity")):
		return errNoNumber
	case jsComment.Match(rest):
		return errComment
	case codeFence.Match(rest):
		return errFence
	}
	return err
}

// versionDirective finds the directive that says that a document is YAML 1.2, between documents or before
// the first. The parser reads 1.2 without it, and refuses it.
var versionDirective = regexp.MustCompile(`(?m)((?:\A|^\.\.\..*\n)(?:[%#].*\n|\s*\n)*%YAML 1\.)[0-9]+`)

func parseYAML(text []byte) ([]*yaml.Node, error) {
	source := text
	if bytes.Contains(text, []byte("%YAML")) { // fast path: the expression is slow on large files
		source = versionDirective.ReplaceAll(text, []byte("${1}1"))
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
			return nil, explainYAMLError(text, err)
		}
		trees = append(trees, doc.Content...)
	}
}

// lineCounter counts the lines of a text, forwards.
type lineCounter struct {
	text   []byte
	line   int // of what is at done
	offset int
}

func (l *lineCounter) lineAt(offset int) int {
	offset = min(offset, len(l.text))
	if offset > l.offset {
		l.line += bytes.Count(l.text[l.offset:offset], []byte("\n"))
		l.offset = offset
	}
	return l.line
}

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

// parse returns the root nodes of the documents in a text. It parses the text as JSON if it is that, and otherwise as
// YAML. JSON is nearly YAML, but the YAML parser rejects some of its escapes. The caller adds the file's name to
// errors.
func parse(text []byte) ([]*yaml.Node, error) {
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n")) // byte order marks of concatenated files

	if !objectStart.Match(text) {
		return parseYAML(text)
	}

	trees, jsonErr := parseJSON(text)
	// With these two errors, YAML must not be tried, because it would silently read the invalid part as a string.
	if jsonErr == nil || errors.Is(jsonErr, errNoNumber) || errors.Is(jsonErr, errComment) {
		return trees, jsonErr
	}

	// What looks like JSON may still be a YAML flow mapping.
	trees, err := parseYAML(text)
	if err != nil {
		return nil, jsonErr
	}
	return trees, nil
}

// objectStart matches the start of a JSON object, including comments before it, which JSON does not allow.
var objectStart = regexp.MustCompile(`^\s*((//.*|/\*(?s:.*?)\*/)\s*)*\{`)

// ToJSON converts a YAML or JSON text with one value, which is not a resource file, to JSON. It keeps the order of keys
// and the digits of numbers. An error that has a line is an [Error] without a file.
func ToJSON(text []byte) (json.RawMessage, error) {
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

// parseJSON parses a sequence of JSON values.
func parseJSON(text []byte) ([]*yaml.Node, error) {
	var trees []*yaml.Node
	lines := &lineCounter{text: text, line: 1}
	dec := json.NewDecoder(bytes.NewReader(text))
	for {
		var value json.RawMessage
		err := dec.Decode(&value) // this also rejects nesting that is too deep
		if errors.Is(err, io.EOF) {
			return trees, nil
		}
		if syntaxErr, ok := errors.AsType[*json.SyntaxError](err); ok {
			offset := int(syntaxErr.Offset) - 1 // Offset includes the offending byte
			return nil, &Error{Line: lines.advanceTo(offset), Err: ExplainJSONError(text[offset:], err)}
		}
		if err != nil {
			return nil, &Error{Line: lines.advanceTo(len(text)), Err: errors.New("unexpected end of JSON input")}
		}

		start := int(dec.InputOffset()) - len(value)
		tree, err := nodeFromJSON(value, lines.advanceTo(start))
		if err != nil {
			return nil, err
		}
		trees = append(trees, tree)
	}
}

// These explain common mistakes in a JSON file. The YAML parser would silently accept the first two as strings.
var (
	errNoNumber = errors.New("NaN and Infinity are not valid JSON numbers; write null or a quoted string")
	errComment  = errors.New("JSON has no comments; YAML comments begin with #")
	errFence    = errors.New("``` is a Markdown code fence: remove these lines")
)

// jsComment matches a JavaScript comment, but not a path such as /*.
var jsComment = regexp.MustCompile(`^(//|/\*[^\],]*\*/)`)

// ExplainJSONError explains the error err of a JSON decoder. rest is the text from the position of the error on.
func ExplainJSONError(rest []byte, err error) error {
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

// versionDirective matches a directive such as %YAML 1.2, between documents or before the first. The parser reads YAML
// 1.2, but rejects that directive.
var versionDirective = regexp.MustCompile(`(?m)((?:\A|^\.\.\..*\n)(?:[%#].*\n|\s*\n)*%YAML 1\.)[0-9]+`)

// parseYAML returns the root nodes of the YAML documents in a text.
func parseYAML(text []byte) ([]*yaml.Node, error) {
	source := text
	if bytes.Contains(text, []byte("%YAML")) { // fast path: the expression is slow on large files
		// Relabel the text as YAML 1.1, the version whose directive the parser accepts.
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

// lineCounter converts ascending byte offsets in a text to line numbers.
type lineCounter struct {
	text   []byte
	line   int // the line at offset
	offset int
}

// advanceTo advances to an offset, and returns its line. It never goes backwards.
func (l *lineCounter) advanceTo(offset int) int {
	offset = min(offset, len(l.text))
	if offset > l.offset {
		l.line += bytes.Count(l.text[l.offset:offset], []byte("\n"))
		l.offset = offset
	}
	return l.line
}

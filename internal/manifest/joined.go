package manifest

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// These are the names of Caddy's directives, which dgate-cli cannot ask Caddy for. A name of the second group is more
// likely an argument if nothing follows it.
const (
	bareDirectives  = `abort|encode|file_server|log_skip|push|templates|tracing`
	otherDirectives = `basic_auth|dgate_\w+|error|forward_auth|handle|handle_path|header|intercept|log_append|` +
		`log_name|map|method|php_fastcgi|redir|request_body|request_header|respond|reverse_proxy|rewrite|root|route|` +
		`try_files|uri|vars`
)

var (
	directiveStart = regexp.MustCompile(`^(?:(?:` + bareDirectives + `)(?:\s|$)|(?:` + otherDirectives + `) +\S)`)
	quotedArgument = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|` + "`[^`]*`")
)

// findJoinedDirectives reports the caddy steps of a resource in which YAML has joined a directive to the line
// above it. node must have its steps spliced. The message omits the arguments, which may be credentials.
func (l *loader) findJoinedDirectives(key resource.Key, node *yaml.Node) {
	found := l.joinedDirectivesIn(node, useField)
	for i, entry := range itemsAt(node, "split") {
		found = append(found, l.joinedDirectivesIn(entry, fmt.Sprintf("split[%d].use", i))...)
	}
	l.defects = append(l.defects, found.AttributedTo(key)...)
}

// joinedDirectivesIn checks the steps of a resource, or of an entry of a split. path is that of their list.
func (l *loader) joinedDirectivesIn(holder *yaml.Node, path string) (found lint.Findings) {
	for i, step := range itemsAt(holder, useField) {
		_, text := childNode(step, "caddy")
		if text == nil {
			continue
		}

		text = resolveAlias(text)
		if name := joinedDirective(text.Value, l.linesFrom(text.Line)); name != "" {
			field := fmt.Sprintf("%s[%d].caddy", path, i)
			found.Add(lint.Defect, field,
				`%s loses the directive %s, which YAML joins to the line above: `+
					`write "caddy: |", and the directives on the lines below it, `+
					`or move the word to the line above if it is an argument`, field, name)
		}
	}
	return found
}

// itemsAt returns the items of the list that a mapping has at key, or nil.
func itemsAt(mapping *yaml.Node, key string) []*yaml.Node {
	if _, list := childNode(mapping, key); list != nil && isSequence(list) {
		return resolveAlias(list).Content
	}
	return nil
}

// linesFrom returns the lines of the current file, from the one with that number on.
func (l *loader) linesFrom(number int) [][]byte {
	if l.lines == nil {
		lineEnd := []byte("\n")
		if !bytes.Contains(l.text, lineEnd) {
			lineEnd = []byte("\r")
		}
		l.lines = bytes.Split(l.text, lineEnd)
	}
	return l.lines[min(number, len(l.lines))-1:]
}

// joinedDirective returns the name of the first directive that begins a line in the file, but not in value, or "".
// value is a scalar that begins on the first of lines. The parser keeps no positions within a scalar, so this follows
// value through the lines.
func joinedDirective(value string, lines [][]byte) string {
	const space = " \t\n"

	// A word between quotes is no directive. The mask keeps the offsets.
	masked := quotedArgument.ReplaceAllStringFunc(value, func(s string) string { return strings.Repeat("_", len(s)) })

	end := lengthOnLine(value, bytes.TrimSpace(lines[0])) // of the part of value that the lines so far hold
	for _, line := range lines[1:] {
		start := len(value) - len(strings.TrimLeft(value[end:], space))
		if start == len(value) {
			break
		}
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}

		isJoined := !strings.Contains(value[end:start], "\n")
		followsArgument := strings.ContainsAny(value[:end], space) // as opposed to "log_append" above "method GET"
		if isJoined && followsArgument && directiveStart.MatchString(masked[start:]) {
			return strings.Fields(masked[start:])[0]
		}

		if !strings.HasPrefix(value[start:], string(line)) {
			break // the scalar ends within this line
		}
		end = start + len(line)
	}
	return ""
}

// lengthOnLine returns the length of the longest run of value's first words that line ends with.
func lengthOnLine(value string, line []byte) int {
	ending := string(line[max(len(line)-len(value), 0):])
	for !strings.HasSuffix(ending, value) {
		value = value[:max(strings.LastIndexByte(value, ' '), 0)]
	}
	return len(value)
}

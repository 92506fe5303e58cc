package resource

import (
	"regexp"
	"strings"
)

// This file writes the messages about rejected changes that clients take apart again, and has their parsers. Fields
// cannot replace the parsers, because the leader's state machine rejects a change, and the node that responds to the
// client receives only its first failure in a structured form. Older clients depend on the constants too.
const (
	problemSeparator = "; "
	keySeparator     = ": "
	missingInfix     = " not found: "
	linkedSuffix     = " still linked"
)

// MissingText returns the problem of a resource that does not exist.
func MissingText(key Key) string {
	return key.Kind + missingInfix + key.Name
}

var missingPattern = regexp.MustCompile(`^(\w+)` + missingInfix + `(\S+)$`)

// ParseMissing returns the kind and the name in a problem that [MissingText] has written.
func ParseMissing(problem string) (kind, name string, ok bool) {
	match := missingPattern.FindStringSubmatch(problem)
	if match == nil {
		return "", "", false
	}
	return match[1], match[2], true
}

// StillLinked returns the error for deleting a resource that others refer to. plural names their kind.
func StillLinked(key Key, plural string) *Error {
	return Errorf(InUse, "cannot delete %s: %s: %s"+linkedSuffix, key.Kind, key.Name, plural)
}

// IsStillLinkedBy reports whether a message ends with an error of [StillLinked] that names the kind.
func IsStillLinkedBy(message string, kind *Kind) bool {
	return strings.HasSuffix(message, " "+kind.Plural+linkedSuffix)
}

// PrefixWithKey attributes a problem to one of several resources.
func PrefixWithKey(key Key, problem string) string {
	return key.String() + keySeparator + problem
}

// CodeProblem attributes a problem in a script to the field that has the script, or refers to it.
func CodeProblem(field, problem string) string {
	return field + ": " + problem
}

// JoinProblems returns one message for several problems.
func JoinProblems(problems []string) string {
	return strings.Join(problems, problemSeparator)
}

// KeyedProblem is the part of a message that is about one resource.
type KeyedProblem struct {
	// Key is the resource, as [Key.String] writes it.
	Key string
	// Text is the problem up to its first semicolon.
	Text string
	// Rest is the remainder of the problem, including that semicolon. It is usually empty.
	Rest string
}

// SplitProblems reverses [JoinProblems] and [PrefixWithKey] for the resources that isKey accepts. prefix is the text
// before the first of them.
func SplitProblems(message string, isKey func(string) bool) (prefix string, problems []KeyedProblem) {
	for i, part := range strings.Split(message, problemSeparator) {
		textBeforeKey, key, text := findKey(part, isKey)
		inPrefix := len(problems) == 0

		switch {
		case key != "" && (inPrefix || textBeforeKey == ""): // this part starts a new problem
			prefix += textBeforeKey
			problems = append(problems, KeyedProblem{Key: key, Text: text})
		case inPrefix && i > 0:
			prefix += problemSeparator + part
		case inPrefix:
			prefix = part
		default: // the previous problem contains the separator
			problems[len(problems)-1].Rest += problemSeparator + part
		}
	}
	return prefix, problems
}

// maxKeyTextLength is longer than any key, in bytes.
const maxKeyTextLength = 1000

// findKey finds the first key of a resource in text that starts the text or follows ": ", and is followed by ": ". It
// also returns the text before and after that. A key can itself contain ": ", as the ID of a document can.
func findKey(text string, isKey func(string) bool) (before, key, after string) {
	// Try each possible start, and for each of them every later separator as the end.
	for start := 0; ; {
		for end := start; end-start < maxKeyTextLength; end += len(keySeparator) {
			i := strings.Index(text[end:], keySeparator)
			if i < 0 {
				break
			}
			end += i
			if isKey(text[start:end]) {
				return text[:start], text[start:end], text[end+len(keySeparator):]
			}
		}

		next := strings.Index(text[start:], keySeparator)
		if next < 0 {
			return "", "", ""
		}
		start += next + len(keySeparator)
	}
}

package manifest

import (
	"regexp"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Some texts name resources, but come without a list of problems: warnings that --strict has turned into an error, and
// the lines of a log. The functions in this file find the resources in such a text, so that it can be given places.

// keySeparator stands between a resource's key and its problem.
const keySeparator = ": "

// problemsInMessage is like [problemsInFiles], for an error that does not list its problems.
func problemsInMessage(message string, listed map[resource.Key]Resource) (prefix string, problems []resource.Problem) {
	keys := make(map[string]resource.Key, len(listed))
	for key := range listed {
		keys[key.String()] = key
	}

	for i, part := range strings.Split(message, resource.ProblemSeparator) {
		before, key, text := findKey(part, keys)
		hasKey := key != resource.Key{}

		if len(problems) > 0 && (!hasKey || before != "") { // the previous problem goes on
			problems[len(problems)-1].Text += resource.ProblemSeparator + part
			continue
		}

		if len(problems) == 0 && i > 0 {
			prefix += resource.ProblemSeparator
		}
		if !hasKey {
			prefix += part
			continue
		}
		prefix += before
		problems = append(problems, resource.Problem{Resource: key, Text: text, Missing: missingInMessage(text)})
	}
	return prefix, problems
}

// maxKeyTextLength is longer than any key, in bytes.
const maxKeyTextLength = 1000

// findKey finds the first key in text that starts the text or follows ": ", and is followed by ": ". It also returns
// the text before and after that. A key can itself contain ": ", as the ID of a document can. keys are the known ones,
// by their texts. The result is the zero key if text has none of them.
func findKey(text string, keys map[string]resource.Key) (before string, key resource.Key, after string) {
	// Try each possible start, and for each of them every later separator as the end.
	for start := 0; ; {
		for end := start; end-start < maxKeyTextLength; end += len(keySeparator) {
			i := strings.Index(text[end:], keySeparator)
			if i < 0 {
				break
			}
			end += i
			if key, known := keys[text[start:end]]; known {
				return text[:start], key, text[end+len(keySeparator):]
			}
		}

		next := strings.Index(text[start:], keySeparator)
		if next < 0 {
			return "", resource.Key{}, ""
		}
		start += next + len(keySeparator)
	}
}

var missingPattern = regexp.MustCompile(`(?:^|: )(\w+) not found: (\S+)$`)

// missingInMessage returns the kind and the name in a message that ends like "service not found: orders", or else the
// zero key.
func missingInMessage(message string) resource.Key {
	match := missingPattern.FindStringSubmatch(message)
	if match == nil {
		return resource.Key{}
	}
	return resource.Key{Kind: match[1], Name: match[2]}
}

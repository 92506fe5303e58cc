package cli

import (
	"fmt"
	"strings"
)

// operator says how a value is written.
type operator string

// The operators between a key and its value.
const (
	asText operator = "="
	asJSON operator = ":="
	asFile operator = "@="
)

// keyValuePair is one argument key=value, key:=json or key@=file.
type keyValuePair struct {
	key   string
	op    operator
	value string
}

// parseArgs splits command-line arguments into pairs, which contain "=", and positional arguments, which do not.
func parseArgs(args []string) (pairs []keyValuePair, positional []string, err error) {
	for _, arg := range args {
		beforeEquals, value, ok := strings.Cut(arg, "=")
		if !ok {
			positional = append(positional, arg)
			continue
		}

		p := keyValuePair{key: beforeEquals, op: asText, value: value}
		switch {
		case strings.HasSuffix(beforeEquals, ":"):
			p.key = strings.TrimSuffix(beforeEquals, ":")
			p.op = asJSON
		case strings.HasSuffix(beforeEquals, "@"):
			p.key = strings.TrimSuffix(beforeEquals, "@")
			p.op = asFile
		}

		if p.key == "" {
			return nil, nil, fmt.Errorf("invalid key-value pair: %s", arg)
		}
		if p.value == "" {
			p.op = asText // an empty value is neither parsed as JSON nor read as a file name
		}
		pairs = append(pairs, p)
	}
	return pairs, positional, nil
}

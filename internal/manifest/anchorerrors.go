package manifest

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	// aliasName matches an alias such as *partners, but not a pattern such as *.example.com. Its group is the name.
	aliasName = regexp.MustCompile(`^\*(\w[\w-]*)(?:$|[\s,\]}])`)
	// trailingKey matches a text that ends with a key. Its group is the key.
	trailingKey = regexp.MustCompile(`(\w+)["']?\s*:\s*$`)
)

// describeUnknownAnchor describes an alias without an anchor. It may also be a string that begins with a star.
func describeUnknownAnchor(alias textPosition) string {
	const reach = "an anchor holds from its line to the next --- or the end of its file"

	name := anchorNameAt(alias)
	if name == "" {
		return "a string that begins with * needs quotes (or else an anchor of that name is missing); " + reach
	}
	return fmt.Sprintf(
		"no anchor %s above this line; %s. Keep the routes that share steps in one file, "+
			"or put the steps into their service's use",
		name, reach,
	)
}

// anchorNameAt returns the name that an alias refers to, or "" if the text there may be a pattern or a secret.
func anchorNameAt(alias textPosition) string {
	_, after := alias.splitLine()
	match := aliasName.FindStringSubmatch(after)
	if match == nil {
		return ""
	}

	name := match[1]
	isDefinedElsewhere := bytes.Contains(alias.text, []byte("&"+name))
	if !isDefinedElsewhere && followsSecretKey(alias) {
		return ""
	}
	return name
}

// followsSecretKey reports whether the key before a position is the name of a secret field of some kind.
func followsSecretKey(p textPosition) bool {
	before, _ := p.splitLine()
	if strings.TrimSpace(before) == "" { // the value has a line of its own
		start, rest := lineAbove(p).splitLine()
		before = start + rest
	}

	match := trailingKey.FindStringSubmatch(before)
	if match == nil {
		return false
	}
	return slices.ContainsFunc(resource.AllKinds, func(kind *resource.Kind) bool {
		f, known := kind.FieldByName(match[1])
		return known && f.Secret
	})
}

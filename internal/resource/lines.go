package resource

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/dgate-io/caddy-dgate/internal/js/sourcemap"
)

// maxLines is how many lines of a difference are told.
const maxLines = 200

// codeDifference compares two payloads. For bundles it compares their sources, or if those are equal, the scripts
// without their source maps.
func codeDifference(before, after []byte) string {
	oldSource, oldScript := unbundle(before)
	newSource, newScript := unbundle(after)
	if lines := lineDifference(oldSource, newSource); lines != "" {
		return lines
	}
	return lineDifference(oldScript, newScript)
}

// unbundle returns the source that a payload was built from, and its script. Without an embedded source they are equal.
func unbundle(payload []byte) (source, script []byte) {
	script, m := sourcemap.Split(payload)
	if m != nil {
		if text, ok := m.Embedded(); ok {
			return []byte(text), script
		}
	}
	return script, script
}

// lineDifference compares two texts, as diff -u does, without the names of files.
func lineDifference(before, after []byte) string {
	_, text, found := bytes.Cut(diff.Diff("", before, "", after), []byte("\n@@"))
	if !found {
		return ""
	}
	all := strings.SplitAfter("@@"+string(text), "\n")
	if more := len(all) - maxLines; more > 0 {
		all = append(all[:maxLines], fmt.Sprintf("… and %d more lines\n", more))
	}
	return strings.Join(all, "")
}

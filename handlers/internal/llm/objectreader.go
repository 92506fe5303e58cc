package llm

import (
	"bytes"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// maxMemberSize is the size at which a member is truncated. Collecting also stops once the collected members reach it.
const maxMemberSize = 64 << 10

const (
	// itemDepth is the nesting depth of the members of an item in "output".
	itemDepth = 3
	// maxItemString is the size of the longest string that is kept of such a member.
	maxItemString = 4 << 10
)

// objectReader reads a JSON object in constant memory, because a response with embeddings can have hundreds of
// megabytes. It keeps only the members named in reportMembers, which report usage and stored objects.
type objectReader struct {
	counts    *responseCounts
	estimator estimator

	depth             int
	inString, escaped bool
	stringStart       int // where in member the text of the last string at itemDepth begins

	member    []byte // the start of the current member of the outer object
	collected []byte // the earlier reportMembers, each followed by a comma
	ended     bool   // the outer object is complete
}

// Write implements [io.Writer]. It tracks strings and nesting, in order to split the outer object into its members.
func (o *objectReader) Write(p []byte) (int, error) {
	o.counts.outputEstimate = o.estimator.add(p)
	unconsumed := 0 // the index of the first byte of p that is not yet in o.member
	for i := 0; i < len(p) && !o.ended; i++ {
		switch c := p[i]; {
		case o.escaped:
			o.escaped = false
		case o.inString:
			o.inString = c != '"'
			o.escaped = c == '\\'
			if !o.inString && o.depth == itemDepth {
				o.endItemString(p[unconsumed:i])
				unconsumed = i
			}
		case c == '"':
			o.inString = true
			if o.depth == itemDepth {
				o.appendToMember(p[unconsumed : i+1])
				unconsumed = i + 1
				o.stringStart = len(o.member)
			}
		case c == '{' || c == '[':
			o.depth++
			if o.depth == 1 {
				o.member = o.member[:0]
				unconsumed = i + 1
			}
		case c == '}' || c == ']':
			o.depth--
			if o.depth <= 0 {
				o.endMember(p[unconsumed:i])
				o.ended = true
			}
		case c == ',' && o.depth == 1:
			o.endMember(p[unconsumed:i])
			unconsumed = i + 1
		case c == ',' && o.depth == 2:
			// Split the array "output" into items, each as a member "output" of its own. Otherwise a large item, such
			// as an image, would push the later ones beyond maxMemberSize.
			o.appendToMember(p[unconsumed:i])
			unconsumed = i
			if o.isOutput() {
				o.endMember(nil)
				o.member = append(o.member, `"output":[`...)
				unconsumed = i + 1
			}
		}
	}

	o.appendToMember(p[unconsumed:])
	return len(p), nil
}

// isOutput reports whether the current member is "output".
func (o *objectReader) isOutput() bool { return bytes.HasPrefix(o.member, []byte(`"output"`)) }

// endItemString completes the text of a string at itemDepth with p. In "output", it empties a long one, such as an
// image, which would push the item's type and status beyond maxMemberSize.
func (o *objectReader) endItemString(p []byte) {
	o.appendToMember(p)
	if o.isOutput() && len(o.member)-o.stringStart > maxItemString {
		o.member = o.member[:o.stringStart]
	}
}

// maxNameSize is more than the size of any name in reportMembers.
const maxNameSize = 24

// isReportMember reports whether the current member is one of reportMembers.
func (o *objectReader) isReportMember() bool {
	return slices.ContainsFunc(reportMembers, func(name string) bool { return bytes.HasPrefix(o.member, []byte(name)) })
}

// appendToMember appends p to the current member. It keeps at most maxMemberSize bytes of a member in reportMembers,
// and maxNameSize bytes of any other.
func (o *objectReader) appendToMember(p []byte) {
	if len(o.member) == 0 {
		p = skipSpace(p)
	}

	n := min(len(p), max(maxNameSize-len(o.member), 0))
	o.member = append(o.member, p[:n]...)
	if o.isReportMember() {
		o.member = append(o.member, p[n:min(len(p), n+maxMemberSize-len(o.member))]...)
	}
}

// endMember completes the current member with p, and collects it if it is one of reportMembers. Of the member "output",
// it records only the IDs of the items, and the number of images.
func (o *objectReader) endMember(p []byte) {
	o.appendToMember(p)
	if o.isOutput() { // not collected: it may be truncated, and would displace usage
		items := gjson.Get("{"+string(o.member), "output")
		o.counts.stored.collectItemIDs(items)
		if o.counts.hasPrices {
			o.counts.images.listed.addItems(items)
		}
	} else if o.isReportMember() && len(o.collected) < maxMemberSize {
		o.collected = append(append(o.collected, o.member...), ',')
	}
	o.member = o.member[:0]
}

// Close implements [io.Closer]. It updates o.counts from the collected members.
func (o *objectReader) Close() error {
	o.counts.updateFrom(gjson.Parse("{" + strings.TrimSuffix(string(o.collected), ",") + "}"))
	return nil
}

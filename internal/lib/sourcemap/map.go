package sourcemap

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"sort"
	"strings"
)

// Map is a source map, which maps positions in a script to positions in its sources.
type Map struct {
	Version  int      `json:"version"`
	Sources  []string `json:"sources"`
	Names    []string `json:"names"`
	Mappings string   `json:"mappings"`
	// SourcesContent has the text of each source, or nil for those that are not embedded.
	SourcesContent []*string `json:"sourcesContent,omitempty"`
}

// commentPrefix is the prefix of an inline source map.
const commentPrefix = "//# sourceMappingURL=data:application/json;base64,"

// Comment returns the map as an inline comment, for the last line of a script.
func (m *Map) Comment() string {
	data, _ := json.Marshal(m) // a Map always marshals
	return commentPrefix + base64.StdEncoding.EncodeToString(data) + "\n"
}

// SplitInline separates a script from the inline source map on its last line. The map is nil if there is none.
func SplitInline(code []byte) ([]byte, *Map) {
	trimmed := bytes.TrimRight(code, "\r\n")
	lastLineStart := bytes.LastIndexByte(trimmed, '\n') + 1
	encoded, ok := bytes.CutPrefix(trimmed[lastLineStart:], []byte(commentPrefix))
	if !ok {
		return code, nil
	}

	data, err := base64.StdEncoding.DecodeString(string(encoded))
	m := new(Map)
	if err != nil || json.Unmarshal(data, m) != nil {
		return code, nil
	}
	return code[:lastLineStart], m
}

// Embed stores text as the content of the named source, and removes the content of all other sources. It adds name to
// m.Sources if necessary.
func (m *Map) Embed(name, text string) {
	if !slices.Contains(m.Sources, name) {
		m.Sources = append(m.Sources, name)
	}
	m.SourcesContent = make([]*string, len(m.Sources))
	m.SourcesContent[slices.Index(m.Sources, name)] = &text
}

// OnlyEmbeddedSource returns the text of the only embedded source. It returns false if there are none or several.
func (m *Map) OnlyEmbeddedSource() (text string, ok bool) {
	found := slices.DeleteFunc(slices.Clone(m.SourcesContent), func(text *string) bool { return text == nil })
	if len(found) != 1 {
		return "", false
	}
	return *found[0], true
}

// Segment is one mapping, from a generated column to a source position. Lines and columns are 0-based.
type Segment struct{ Column, SourceIndex, SourceLine, SourceColumn int }

// SegmentsByLine returns the mappings of each line, omitting those without a source.
func (m *Map) SegmentsByLine() ([][]Segment, error) {
	lines := strings.Split(m.Mappings, ";")
	all := make([][]Segment, len(lines))
	var current Segment
	for i, line := range lines {
		current.Column = 0
		for text := range strings.SplitSeq(line, ",") {
			if text == "" {
				continue
			}
			fields, err := DecodeVLQ(text)
			if err != nil {
				return nil, err
			}

			// Each field is relative to the previous segment. The column starts anew on each line.
			current.Column += fields[0]
			if len(fields) < 4 { // a segment without a source
				continue
			}
			current.SourceIndex += fields[1]
			current.SourceLine += fields[2]
			current.SourceColumn += fields[3]
			all[i] = append(all[i], current)
		}
	}
	return all, nil
}

// SetSegments replaces the mappings.
func (m *Map) SetSegments(lines [][]Segment) {
	var b strings.Builder
	var last Segment
	for i, line := range lines {
		if i > 0 {
			b.WriteByte(';')
		}
		last.Column = 0
		for j, s := range line {
			if j > 0 {
				b.WriteByte(',')
			}
			EncodeVLQ(&b, s.Column-last.Column)
			EncodeVLQ(&b, s.SourceIndex-last.SourceIndex)
			EncodeVLQ(&b, s.SourceLine-last.SourceLine)
			EncodeVLQ(&b, s.SourceColumn-last.SourceColumn)
			last = s
		}
	}
	m.Mappings = b.String()
}

// Find returns the source file and position for a position in the script. Here, lines and columns are 1-based.
func (m *Map) Find(line, column int) (source string, srcLine, srcColumn int, ok bool) {
	lines, err := m.SegmentsByLine()
	if err != nil || line < 1 || line > len(lines) {
		return "", 0, 0, false
	}

	segments := lines[line-1]
	// Find the last segment that begins at or before the column.
	i := sort.Search(len(segments), func(i int) bool { return segments[i].Column > column-1 }) - 1
	if i < 0 || segments[i].SourceIndex < 0 || segments[i].SourceIndex >= len(m.Sources) {
		return "", 0, 0, false
	}
	return m.Sources[segments[i].SourceIndex], segments[i].SourceLine + 1, segments[i].SourceColumn + 1, true
}

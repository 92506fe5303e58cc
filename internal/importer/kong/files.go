package kong

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
)

// Position is a line of a file.
type Position struct {
	File string
	Line int
}

// position returns the file and line for a line number. During a conversion, lines are numbered consecutively through
// all files, and c.fileOffsets has the number of lines before each file.
func (c *converter) position(line int) Position {
	i, _ := slices.BinarySearchFunc(c.fileOffsets, line, func(p Position, line int) int { return p.Line - line })
	file := c.fileOffsets[max(i-1, 0)]
	return Position{File: file.File, Line: line - file.Line}
}

// formatLine names a line in a message.
func (c *converter) formatLine(line int) string {
	at := c.position(line)
	return fmt.Sprintf("%s:%d", at.File, at.Line)
}

// readFiles parses files and combines them into one object, as decK, Kong's configuration tool, does: their lists are
// joined, and their defaults and shared configurations apply to all. It returns an error only if a file cannot be
// parsed. Other problems are recorded in c.
func (c *converter) readFiles(files []File) (*object, error) {
	all := c.newObject("the file", nil)
	offset := 0 // the number of lines in the preceding files
	known := strings.Fields(topLevelFields)

	for _, f := range files {
		c.fileOffsets = append(c.fileOffsets, Position{File: f.Name, Line: offset})
		if len(files) > 1 && !nonCommentLine.Match(f.Content) {
			continue // a file with only comments is skipped, unless it is the only one
		}

		root, lines, err := c.parse(f.Content, offset)
		if err != nil {
			return nil, errorInFile(f.Name, err)
		}
		offset += lines

		c.mergeFile(all, c.newObject("the file", root), known)
	}
	return all, nil
}

// errorInFile returns err as a [*manifest.Error] of the named file. If err has such an error, that one is modified.
func errorInFile(name string, err error) error {
	located, ok := errors.AsType[*manifest.Error](err)
	if !ok {
		located = &manifest.Error{Err: err}
	}
	located.File = name
	return located
}

// mergeFile adds the top-level fields of file to all, which has those of the earlier files. known lists the valid
// fields.
//
// A field that several files have is joined if it is a list, merged if it is a mapping other than _konnect, and must
// otherwise be equal. Of several comments, the last is kept.
func (c *converter) mergeFile(all, file *object, known []string) {
	for _, key := range file.keys {
		name := key.Value
		earlier, value := all.values[name], file.values[name]
		if isEmpty(value) {
			continue
		}

		switch {
		case !slices.Contains(known, name):
			c.addError(key.Line, "the file: unknown field %.64q%s", name, didYouMean(name, known))
		case isEmpty(earlier) || name == "_comment":
			all.values[name] = new(*value) // a copy, because later files may append to it
			all.lines[name] = key.Line
		case earlier.Kind == yaml.SequenceNode:
			earlier.Content = append(slices.Clip(earlier.Content), file.items(name)...)
		case earlier.Kind == yaml.MappingNode && name != "_konnect":
			all.values[name] = c.mergeDefaults(earlier, value)
		case c.canonicalValue(earlier) != c.canonicalValue(value):
			advice := "; make them equal, or import the files separately"
			if name == "_workspace" {
				advice = "; import each workspace into its own namespace"
			}
			file.reportInvalid(name, "differs from that at "+c.formatLine(all.line(name))+advice)
		}
	}
}

// applyDefaults fills in the fields that an object lacks, also within its nested mappings.
func (o *object) applyDefaults(defaults *yaml.Node) {
	isMapping := func(n *yaml.Node) bool { return n != nil && n.Kind == yaml.MappingNode }
	for name, value := range o.converter.newObject(o.label+": its defaults", defaults).values {
		if own := o.values[name]; isMapping(own) && isMapping(value) {
			o.values[name] = o.converter.mergeDefaults(own, value)
		}
	}
	o.merge(defaults)
}

// mergeDefaults returns a copy of a mapping in which defaults fill in the missing fields.
func (c *converter) mergeDefaults(own, defaults *yaml.Node) *yaml.Node {
	o := c.newObject("the file", own)
	merged := &yaml.Node{Kind: yaml.MappingNode, Line: own.Line}
	o.applyDefaults(defaults)
	for _, key := range o.keys {
		merged.Content = append(merged.Content, key, o.values[key.Value])
	}
	return merged
}

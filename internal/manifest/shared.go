package manifest

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// isExtensionKey reports whether a top-level key is one that the reader ignores. As in Compose, such a key holds
// anchors, such as that of steps which several routes share.
func isExtensionKey(key string) bool { return strings.HasPrefix(key, "x-") }

// spliceSteps returns a copy of a resource's mapping in which each list within "use" is replaced with its steps, also
// in the entries of "split". The indexes of the copy are those of the stored resource, and its nodes keep their lines.
// The original stays as it is, because other aliases may refer to its parts.
func (c *converter) spliceSteps(mapping *yaml.Node) (*yaml.Node, error) {
	mapping, err := c.replaceList(mapping, useField, c.spliceUse)
	if err != nil {
		return nil, err
	}
	return c.replaceList(mapping, "split", c.spliceSplit)
}

// replaceList returns a copy of a mapping with the result of replace in place of the list at key. It leaves a value of
// another type for decoding to reject.
func (c *converter) replaceList(
	mapping *yaml.Node, key string, replace func(list *yaml.Node) (*yaml.Node, error),
) (*yaml.Node, error) {
	if resolveAlias(mapping).Kind != yaml.MappingNode {
		return mapping, nil
	}
	content, err := c.mergedContent(mapping)
	if err != nil {
		return nil, err
	}

	content = slices.Clone(content)
	for pair := range slices.Chunk(content, 2) {
		if pair[0].Value != key || !isSequence(pair[1]) {
			continue
		}
		if pair[1], err = replace(pair[1]); err != nil {
			return nil, err
		}
	}
	return withContent(mapping, content), nil
}

// spliceSplit applies spliceUse to each entry of a split.
func (c *converter) spliceSplit(split *yaml.Node) (_ *yaml.Node, err error) {
	entries := slices.Clone(resolveAlias(split).Content)
	for i, entry := range entries {
		if entries[i], err = c.replaceList(entry, useField, c.spliceUse); err != nil {
			return nil, err
		}
	}
	return withContent(split, entries), nil
}

// spliceUse returns a list of steps without lists in it.
func (c *converter) spliceUse(use *yaml.Node) (*yaml.Node, error) {
	if !slices.ContainsFunc(resolveAlias(use).Content, isSequence) {
		return use, nil
	}

	steps, err := c.appendSteps(nil, use)
	if err != nil {
		return nil, err
	}
	if len(steps) > resource.MaxSteps {
		return nil, errorAtNode(use, "use must not be more than %d steps, with those of its lists", resource.MaxSteps)
	}

	// The result is an alias, so that the shared steps still count towards maxAliasedBytes.
	flat := withContent(resolveAlias(use), steps)
	return &yaml.Node{Kind: yaml.AliasNode, Alias: flat, Line: use.Line}, nil
}

// appendSteps appends the steps of a list, and of the lists in it. It stops once there are too many.
func (c *converter) appendSteps(steps []*yaml.Node, list *yaml.Node) (_ []*yaml.Node, err error) {
	list, leave := c.descendInto(list)
	defer leave()
	if c.depth > maxDepth {
		return nil, errorAtNode(list, "this is nested deeper than %d", maxDepth)
	}
	if err := checkTag(list, "!!seq"); err != nil {
		return nil, err
	}
	if err := c.addAliasedSize(list, len(list.Content)); err != nil {
		return nil, err
	}

	for _, item := range list.Content {
		switch {
		case len(steps) > resource.MaxSteps:
			return steps, nil
		case isSequence(item):
			if steps, err = c.appendSteps(steps, item); err != nil {
				return nil, err
			}
		default:
			steps = append(steps, item)
		}
	}
	return steps, nil
}

// isSequence reports whether a node is a list, or an alias of one.
func isSequence(node *yaml.Node) bool { return resolveAlias(node).Kind == yaml.SequenceNode }

// withContent returns a copy of a list or mapping with other content. The copy of an alias is an alias too.
func withContent(node *yaml.Node, content []*yaml.Node) *yaml.Node {
	clone := *node
	if node.Kind == yaml.AliasNode {
		clone.Alias = withContent(node.Alias, content)
	} else {
		clone.Content = content
	}
	return &clone
}

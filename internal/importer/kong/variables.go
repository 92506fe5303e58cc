package kong

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
)

// variable is a reference to the environment.
type variable struct {
	name       string // empty for a template that is not supported
	fallback   string
	hasDefault bool
	pipeline   []string // a decK template split at "|"; the first element is empty, and stands for env
}

// Apart from decK's templates, variables are replaced by markers before parsing, and by their values when a scalar is
// read. So a value can have any characters, and a variable that is never read may be unset.
const markerStart, markerEnd = "\ue000", "\ue001"

var (
	variableReference = regexp.MustCompile(
		`\$\{\{[^}\n]*\}\}|\$?\$(?:\{([A-Za-z_]\w*)(?:(:?[-?])([^}\n]*))?\}|([A-Z_][A-Z0-9_]*)\b)`,
	)
	deckEnv = regexp.MustCompile(
		`^\$\{\{-?\s*env\s+\\?["\x60](\w+)\\?["\x60]\s*((?:\|\s*(?:toBool|toInt|toFloat|indent\s+\d{1,3})\s*)*)-?\}\}$`,
	)
	nonCommentLine = regexp.MustCompile(`(?m)^\s*[^\s#]`)
	markerPattern  = regexp.MustCompile(markerStart + `(\d+)` + markerEnd)
	// lowerCaseVariable is a variable only as a whole value. Within a string, it is more likely a literal.
	lowerCaseVariable = regexp.MustCompile(`^\$(\$?)([A-Z_][A-Z0-9_]*[a-z]\w*|[a-z]\w*)$`)
	vaultEnv          = regexp.MustCompile(`^\{vault://env/([\w-]+)\}$`)
)

// source is a text whose variables have been replaced.
type source struct {
	withMarkers   []byte // all variables are markers
	rendered      []byte // the same, but with the values of decK's templates
	lines         int    // in the original text
	originalLines []int  // by line of rendered; lines count from 1
}

// originalLine returns the line of the original text from which a line of s.rendered comes.
func (s *source) originalLine(line int) int {
	return s.originalLines[min(line, len(s.originalLines)-1)]
}

// substitute replaces the variables in a text, whose first line is offset+1. All variables first become markers. Those
// of the templates of decK, Kong's configuration tool, which have the form ${{ env "NAME" }}, are then rendered, that
// is, replaced by their values, because decK does that before it parses the YAML.
func (c *converter) substitute(text []byte, offset int) *source {
	src := &source{originalLines: []int{0}}
	for line := range bytes.Lines(text) {
		src.lines++
		markedLine := variableReference.ReplaceAllFunc(line, c.markVariable)
		renderedLine := markedLine
		if nonCommentLine.Match(markedLine) {
			render := func(found []byte) []byte { return c.renderDeckTemplate(found, offset+src.lines) }
			renderedLine = markerPattern.ReplaceAllFunc(markedLine, render)
		}

		src.rendered = append(src.rendered, renderedLine...)
		src.withMarkers = append(src.withMarkers, markedLine...)
		for range bytes.Lines(renderedLine) { // a value may have several lines
			src.originalLines = append(src.originalLines, src.lines)
		}
	}
	return src
}

// parse replaces the variables in a text. It returns the root of its only YAML document, and the number of lines in the
// text. Nodes have the line numbers of the text before substitution, plus offset.
func (c *converter) parse(text []byte, offset int) (root *yaml.Node, lines int, err error) {
	src := c.substitute(text, offset)
	if root, err = parseYAML(src.rendered); err == nil {
		renumber(root, func(line int) int { return offset + src.originalLine(line) })
		return root, src.lines, nil
	}

	// If the text is invalid even without the values, report that error.
	if _, err := parseYAML(src.withMarkers); err != nil {
		return nil, 0, err
	}
	// Otherwise a value has caused the error. The parser's message may quote that value, so it is replaced.
	hidden := &manifest.Error{
		Err: errors.New("the value of a variable makes the YAML invalid; check its quotes and indentation"),
	}
	if located, ok := errors.AsType[*manifest.Error](err); ok {
		hidden.Line = src.originalLine(located.Line)
	}
	return nil, 0, hidden
}

// renumber replaces the line numbers of a node and its descendants.
func renumber(node *yaml.Node, to func(line int) int) {
	node.Line = to(node.Line)
	for _, child := range node.Content {
		renumber(child, to)
	}
}

// markVariable records a reference to a variable, and returns its marker. $$ is an escaped dollar sign.
func (c *converter) markVariable(found []byte) []byte {
	if bytes.HasPrefix(found, []byte("$$")) {
		return found[1:]
	}
	groups := variableReference.FindStringSubmatch(string(found))
	// The groups are the name in ${NAME}, an operator such as :-, its argument, and the name in $NAME.
	v := variable{
		name:       cmp.Or(groups[1], groups[4]),
		fallback:   groups[3],
		hasDefault: strings.HasSuffix(groups[2], "-"),
	}
	if deck := deckEnv.FindStringSubmatch(string(found)); deck != nil {
		v.name = deck[1]
		v.pipeline = strings.Split(deck[2], "|")
	}

	c.variables = append(c.variables, v)
	return []byte(markerStart + strconv.Itoa(len(c.variables)-1) + markerEnd)
}

// renderDeckTemplate returns the value for a marker, if it belongs to a decK template whose variable is set, and
// otherwise the marker itself. As in decK, the value becomes part of the YAML. The value and its line are recorded,
// so that the value can later be traced to its variable.
func (c *converter) renderDeckTemplate(marker []byte, line int) []byte {
	i, err := strconv.Atoi(strings.Trim(string(marker), markerStart+markerEnd))
	isTemplate := err == nil && i < len(c.variables) && c.variables[i].pipeline != nil
	if !isTemplate || c.Getenv(c.variables[i].name) == "" {
		return marker
	}

	v := c.variables[i]
	value := c.Getenv(v.name)
	c.variableByRenderedValue[value] = v.name
	c.linesWithRenderedValues[line] = true
	return []byte(applyDeckCommands(value, v.pipeline[1:]))
}

// applyDeckCommands passes a value through the commands of a decK template. toInt and toFloat leave the text as it is.
func applyDeckCommands(value string, commands []string) string {
	for _, command := range commands {
		words := strings.Fields(command)
		switch words[0] {
		case "toBool":
			if flag, err := strconv.ParseBool(value); err == nil {
				value = strconv.FormatBool(flag)
			}
		case "indent":
			n, _ := strconv.Atoi(words[1]) // deckEnv has matched digits
			value = strings.ReplaceAll(value, "\n", "\n"+strings.Repeat(" ", n))
		}
	}
	return value
}

// expandListItem returns the elements that an item of a list stands for. An unquoted variable in a list such as
// [$NAMES] can stand for several, as it would if envsubst had replaced it in the text.
func (c *converter) expandListItem(list, item *yaml.Node) []*yaml.Node {
	if list.Style&yaml.FlowStyle == 0 || item.Kind != yaml.ScalarNode || item.Style != 0 {
		return []*yaml.Node{item}
	}

	value := c.expand(item)
	if !value.fromEnvironment || value.unsetVariable != "" || !strings.ContainsAny(value.text, `,"'`) {
		return []*yaml.Node{item}
	}

	parsed, err := parseYAML([]byte("[" + value.text + "]"))
	if err != nil {
		c.addError(
			item.Line,
			"the value of a variable is not a valid part of a list; if it is one element, put the variable in quotes",
		)
		return nil
	}

	c.linesWithRenderedValues[item.Line] = true
	renumber(parsed, func(int) int { return item.Line })
	return parsed.Content
}

// mayContainRenderedVariable reports whether a scalar may contain the value of a variable that was replaced before
// parsing.
func (c *converter) mayContainRenderedVariable(node *yaml.Node) bool {
	for value := range c.variableByRenderedValue {
		if strings.Contains(node.Value, strings.TrimSpace(value)) { // also on a later line of the scalar
			return true
		}
	}
	return c.linesWithRenderedValues[node.Line]
}

// parseYAML returns the root node of a document in YAML or JSON, with line numbers where possible.
func parseYAML(text []byte) (*yaml.Node, error) {
	// This explains syntax errors, rejects duplicate keys, and bounds nesting and the expansion of aliases.
	data, err := manifest.ToJSON(text)
	if err != nil {
		return nil, err
	}
	if json.Valid(text) {
		return manifest.YAMLFromJSON(text)
	}

	var document yaml.Node
	if yaml.Unmarshal(text, &document) == nil && len(document.Content) == 1 {
		return document.Content[0], nil
	}
	// Only package manifest can read this form, such as one with a %YAML 1.2 directive. The line numbers are lost.
	return manifest.YAMLFromJSON(data)
}

// expanded is a scalar with the values of its variables.
type expanded struct {
	text            string
	fromEnvironment bool   // whether any of it comes from the environment
	variable        string // the variable that is all of it, if any
	unsetVariable   string // the first variable without a value
}

// expand returns the value of a scalar, with its variables and its references to Kong's "env" vault replaced. A
// variable without a value is noted in the result, and is no error.
func (c *converter) expand(node *yaml.Node) expanded {
	isVaultReference := strings.HasPrefix(node.Value, "{vault://")

	// The whole value comes from a decK template, which was replaced before parsing.
	name := c.variableByRenderedValue[node.Value]
	if name != "" && c.linesWithRenderedValues[node.Line] && !isVaultReference {
		return expanded{text: node.Value, variable: name}
	}

	// The whole value may be a reference of another form: {vault://env/name}, or $name, for which $$name is the escape.
	if m := vaultEnv.FindStringSubmatch(node.Value); m != nil {
		return c.expandVariable(strings.ToUpper(strings.ReplaceAll(m[1], "-", "_")))
	}
	if m := lowerCaseVariable.FindStringSubmatch(node.Value); m != nil {
		if isEscaped := m[1] != ""; isEscaped {
			return expanded{text: node.Value[1:]}
		}
		return c.expandVariable(m[2])
	}

	if isVaultReference {
		c.addError(node.Line, "only the vault env can be read; replace the reference with a variable such as ${NAME}")
	}
	return c.expandMarkers(node)
}

// expandVariable returns the value of a scalar that consists of one variable.
func (c *converter) expandVariable(name string) expanded {
	if value := c.Getenv(name); value != "" {
		return expanded{text: value, fromEnvironment: true, variable: name}
	}
	return expanded{unsetVariable: name}
}

// expandMarkers returns the value of a scalar with each marker replaced by the value of its variable. A marker holds
// the variable's index in c.variables.
func (c *converter) expandMarkers(node *yaml.Node) (e expanded) {
	e.text = markerPattern.ReplaceAllStringFunc(node.Value, func(found string) string {
		i, err := strconv.Atoi(strings.Trim(found, markerStart+markerEnd))
		if err != nil || i >= len(c.variables) {
			return found
		}
		v := c.variables[i]
		if v.name == "" {
			c.addError(node.Line, `unsupported template; write ${{ env "DECK_NAME" }}`)
			return ""
		}

		e.fromEnvironment = true
		value := c.Getenv(v.name)
		switch {
		case value == "" && v.hasDefault:
			return v.fallback
		case value == "":
			e.unsetVariable = cmp.Or(e.unsetVariable, v.name)
		case found == node.Value:
			e.variable = v.name
		}
		return value
	})
	return e
}

// expandRequired is like expand, but a variable without a value is an error.
func (c *converter) expandRequired(node *yaml.Node) expanded {
	e := c.expand(node)
	if e.unsetVariable != "" {
		c.addError(
			node.Line,
			"the environment variable %s is not set; export it, or write $$ for a literal dollar sign",
			e.unsetVariable,
		)
	}
	return e
}

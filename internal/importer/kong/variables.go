package kong

import (
	"bytes"
	"cmp"
	"encoding/json"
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
}

// Variables are replaced by markers before parsing, and by their values when a scalar is read. That keeps line
// numbers, keeps values out of syntax errors, and requires no variable that only a comment mentions.
const markerStart, markerEnd = "\ue000", "\ue001"

var (
	reference = regexp.MustCompile(`\$\{\{[^}\n]*\}\}|\$?\$(?:\{([A-Za-z_]\w*)(?:(:?[-?])([^}\n]*))?\}|([A-Z_][A-Z0-9_]*)\b)`)
	deckEnv   = regexp.MustCompile(`^\$\{\{-?\s*env\s+\\?"(\w+)\\?"\s*(?:\|\s*(?:toBool|toInt|toFloat|indent\s+\d+)\s*)*-?\}\}$`)
	marker    = regexp.MustCompile(markerStart + `(\d+)` + markerEnd)
	// lowerCase is a variable only as a whole value. Within a string, it is more likely a literal.
	lowerCase = regexp.MustCompile(`^\$(\$?)([A-Z_][A-Z0-9_]*[a-z]\w*|[a-z]\w*)$`)
	vaultEnv  = regexp.MustCompile(`^\{vault://env/([\w-]+)\}$`)
)

// parse returns the root of the only document in a text.
func (c *converter) parse(text []byte) (*yaml.Node, error) {
	text = reference.ReplaceAllFunc(text, func(found []byte) []byte {
		if bytes.HasPrefix(found, []byte("$$")) {
			return found[1:]
		}
		m := reference.FindStringSubmatch(string(found))
		v := variable{name: cmp.Or(m[1], m[4]), fallback: m[3], hasDefault: strings.HasSuffix(m[2], "-")}
		if deck := deckEnv.FindSubmatch(found); deck != nil {
			v.name = string(deck[1])
		}
		c.variables = append(c.variables, v)
		return []byte(markerStart + strconv.Itoa(len(c.variables)-1) + markerEnd)
	})
	// This explains syntax errors, rejects duplicate keys, and bounds nesting and the expansion of aliases.
	data, err := manifest.JSON(text)
	if err != nil {
		return nil, err
	}
	if json.Valid(text) {
		return manifest.YAML(text)
	}
	var document yaml.Node
	if yaml.Unmarshal(text, &document) == nil && len(document.Content) == 1 {
		return document.Content[0], nil
	}
	return manifest.YAML(data) // a form that only manifest reads, such as a %YAML 1.2 directive, loses its lines
}

// expanded is a scalar with the values of its variables.
type expanded struct {
	text     string
	external bool   // whether any of it comes from the environment
	variable string // the variable that is all of it, if any
	unset    string // the first variable without a value
}

func (c *converter) expand(node *yaml.Node) (e expanded) {
	name := ""
	if m := vaultEnv.FindStringSubmatch(node.Value); m != nil {
		name = strings.ToUpper(strings.ReplaceAll(m[1], "-", "_"))
	} else if m := lowerCase.FindStringSubmatch(node.Value); m != nil && m[1] != "" {
		return expanded{text: node.Value[1:]}
	} else if m != nil {
		name = m[2]
	}
	if name != "" {
		if value := c.Getenv(name); value != "" {
			return expanded{text: value, external: true, variable: name}
		}
		return expanded{unset: name}
	}
	if strings.HasPrefix(node.Value, "{vault://") {
		c.fail(node.Line, "only the vault env can be read; replace the reference with a variable such as ${NAME}")
	}
	e.text = marker.ReplaceAllStringFunc(node.Value, func(found string) string {
		i, err := strconv.Atoi(strings.Trim(found, markerStart+markerEnd))
		if err != nil || i >= len(c.variables) {
			return found
		}
		v := c.variables[i]
		if v.name == "" {
			c.fail(node.Line, `unsupported template; write ${{ env "DECK_NAME" }}`)
			return ""
		}
		e.external = true
		value := c.Getenv(v.name)
		switch {
		case value == "" && v.hasDefault:
			return v.fallback
		case value == "":
			e.unset = cmp.Or(e.unset, v.name)
		case found == node.Value:
			e.variable = v.name
		}
		return value
	})
	return e
}

// require is like expand, but a variable without a value is an error.
func (c *converter) require(node *yaml.Node) expanded {
	e := c.expand(node)
	if e.unset != "" {
		c.fail(node.Line, "the environment variable %s is not set; export it, or write $$ for a literal dollar sign", e.unset)
	}
	return e
}

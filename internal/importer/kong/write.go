package kong

import (
	"bytes"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ResourceFile is the name of the file that refers to all other [Result.Files].
const ResourceFile = "resources.yaml"

// File is a file to convert, or one of a written result.
type File struct {
	// Name is relative and has slashes, in a result.
	Name    string
	Content []byte
	// Secret marks a file that only its owner may read.
	Secret bool
}

// Files returns the result as a resource file, which comes last, and the files that it refers to. API keys are written
// as hashes, and secrets as separate files. If a value came from an environment variable, a reference to that variable
// is written instead.
func (r *Result) Files(writer manifest.Writer) (files []File, err error) {
	// Write plain YAML first, and then edit its syntax tree.
	var plain bytes.Buffer
	writer.File = func(name string, content []byte) error {
		files = append(files, File{Name: name, Content: content})
		return nil
	}
	if err := writer.Write(&plain, r.Objects); err != nil {
		return nil, err
	}

	var document yaml.Node
	if err := yaml.Unmarshal(plain.Bytes(), &document); err != nil {
		return nil, err
	}

	root := document.Content[0]
	files = append(files, r.editResources(root)...)
	if slices.ContainsFunc(files, func(f File) bool { return f.Secret }) {
		files = append(files, File{Name: "secrets/.gitignore", Content: []byte("*\n")})
	}

	root.HeadComment = ""
	text, err := manifest.EncodeYAML(root)
	return append(files, File{Name: ResourceFile, Content: text}), err
}

// editResources edits the YAML of all resources: it replaces secret values with references, explains blocked routes in
// comments, and makes the layout compact. It returns the files that the references name. root maps each kind's plural
// to its resources, which are in the same order as in r.Objects.
func (r *Result) editResources(root *yaml.Node) (files []File) {
	layout := &layout{seen: map[string]*yaml.Node{}, anchors: map[string]int{}}
	blockReasons := r.blockReasonsByRoute()

	// The content of a YAML mapping alternates between keys and values.
	for i := 0; i < len(root.Content); i += 2 {
		plural, list := root.Content[i], root.Content[i+1]
		plural.HeadComment = ""
		objs := slices.DeleteFunc(slices.Clone(r.Objects), func(obj resource.Object) bool {
			return resource.MustKind(obj.Key().Kind).Plural != plural.Value
		})

		for j, item := range list.Content {
			files = append(files, r.referToValue(objs[j], item)...)
			if key := objs[j].Key(); key.Kind == "route" && blockReasons[key.Name] != nil {
				item.HeadComment = strings.Join(blockReasons[key.Name], "\n") +
					"\nThe first step responds 501. Replace it with an equivalent, or remove it."
			}
			layout.compactResource(item)
		}
	}
	return files
}

// blockReasonsByRoute returns why routes respond with 501, as lines for a comment, by the name of the route.
func (r *Result) blockReasonsByRoute() map[string][]string {
	reasons := map[string][]string{}
	for _, f := range r.Findings {
		for _, name := range f.Routes {
			reasons[name] = append(
				reasons[name], "Line "+strconv.Itoa(f.Line)+": "+strings.Join(strings.Fields(f.Problem), " ")+".",
			)
		}
	}
	return reasons
}

// referToValue replaces the value of a secret or API key in item, the YAML of obj, with a reference: to its environment
// variable if it came from one, and otherwise, for a secret, to a file. It returns that file, if there is one.
func (r *Result) referToValue(obj resource.Object, item *yaml.Node) (files []File) {
	variable := r.sourceVariables[obj.Key()]
	for i := 0; i < len(item.Content); i += 2 {
		key := item.Content[i]
		value := item.Content[i+1]
		secret, isSecret := obj.(*resource.Secret)
		switch {
		case key.Value == "hash" && variable != "":
			key.Value = "value"
			value.Value = "{env." + variable + "}"
		case key.Value == "data" && isSecret && variable != "":
			value.Value = "{env." + variable + "}"
		case key.Value == "data" && isSecret:
			name := path.Join("secrets", secret.Name+".txt")
			files = append(files, File{
				Name: name, Content: []byte(secret.Data + "\n"), Secret: true,
			})
			value.Value = "{file." + name + "}"
		default:
			continue
		}
		value.Style = yaml.DoubleQuotedStyle
	}
	return files
}

// layout makes a resource file compact. Long options that repeat become YAML aliases, so that they are edited in one
// place.
type layout struct {
	seen    map[string]*yaml.Node // options of steps, by policy and content
	anchors map[string]int        // how many anchors each policy has
}

// shortLine is the length up to which a list or mapping is written on one line.
const shortLine = 90

// compactResource shortens the YAML of one resource.
func (l *layout) compactResource(item *yaml.Node) {
	var kept []*yaml.Node
	for i := 0; i < len(item.Content); i += 2 {
		key := item.Content[i]
		value := item.Content[i+1]
		d, err := duration.Parse(value.Value)
		switch {
		case key.Value == "methods" && len(value.Content) == 1 && value.Content[0].Value == "*":
			continue // the default needs no line
		case strings.HasSuffix(key.Value, "Timeout") && err == nil:
			value.Value = formatSeconds(d.Seconds())
		case key.Value == "use":
			for _, s := range value.Content {
				l.compactStep(s)
			}
		default:
			inlineShort(value)
		}
		kept = append(kept, key, value)
	}
	item.Content = kept
}

// compactStep shortens the YAML of a step, and replaces options that an earlier step has too with an alias.
func (l *layout) compactStep(s *yaml.Node) {
	policy := s.Content[0].Value // a step's first member is its policy, with the options as its value
	options := s.Content[1]
	inlineShort(options)
	if policy == "caddy" && strings.Contains(options.Value, "\n") {
		options.Style = yaml.LiteralStyle
	}
	l.shareOptions(s)
}

// shareOptions replaces the options of a step with an alias if an earlier step has the same ones.
func (l *layout) shareOptions(s *yaml.Node) {
	policy, options := s.Content[0].Value, s.Content[1]

	// Only some options are worth sharing. Their anchor is named after the policy, or after the purpose of a known
	// snippet.
	text := flowText(options)
	anchorName := policy
	switch {
	case options.Value == clearIdentityDirectives:
		anchorName = "drop-identity-headers"
	case options.Value == forwardedHeadersDirectives:
		anchorName = "forwarded-headers"
	case len(text) < shortLine*2/3 || !slices.Contains([]string{"cors", "jwt", "auth"}, policy):
		return
	}

	first := l.seen[anchorName+" "+text]
	if first == nil {
		l.seen[anchorName+" "+text] = options
		return
	}

	if first.Anchor == "" {
		l.anchors[anchorName]++
		// The first anchor of a name has no number.
		first.Anchor = strings.TrimSuffix(anchorName+"-"+strconv.Itoa(l.anchors[anchorName]), "-1")
	}
	s.Content[1] = &yaml.Node{Kind: yaml.AliasNode, Alias: first, Value: first.Anchor}
}

// flowText approximates a value in flow style. Different values have different results.
func flowText(node *yaml.Node) string {
	if node.Kind == yaml.ScalarNode {
		return strconv.Quote(node.Value)
	}
	parts := make([]string, len(node.Content))
	for i, child := range node.Content {
		parts[i] = flowText(child)
	}
	return "[" + strings.Join(parts, "") + "]"
}

// inlineShort puts short lists and mappings on one line.
func inlineShort(node *yaml.Node) {
	if text := flowText(node); node.Kind != yaml.ScalarNode && len(text) <= shortLine && !strings.Contains(text, `\n`) {
		node.Style = yaml.FlowStyle
		return
	}
	for _, child := range node.Content {
		inlineShort(child)
	}
}

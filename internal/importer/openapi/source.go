package openapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// object is a JSON object.
type object = map[string]any

// node is a value in one of the files of a description.
type node struct {
	value any
	file  string // relative to the directory of the main file, which is ""
	place string // for messages
}

func (n node) object() object {
	members, _ := n.value.(object)
	return members
}

func (n node) text() string {
	text, _ := n.value.(string)
	return text
}

func (n node) member(name string) node {
	return node{value: n.object()[name], file: n.file, place: strings.TrimPrefix(n.place+"."+name, ".")}
}

func (n node) items() []node {
	list, _ := n.value.([]any)
	nodes := make([]node, len(list))
	for i, value := range list {
		nodes[i] = node{value: value, file: n.file, place: fmt.Sprintf("%s[%d]", n.place, i)}
	}
	return nodes
}

// target identifies what a reference points to.
type target struct{ file, pointer string }

// file is the content of a file, or the reason why it cannot be read.
type file struct {
	root any
	err  error
}

var (
	errRemote = errors.New(
		"is not a relative path; references to the network are not followed, so save the file next to the document",
	)
	errNotFound = errors.New("is not in the document")

	pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")
)

func decode(data json.RawMessage) (root any, err error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	err = dec.Decode(&root)
	return root, err
}

// resolveRef returns what a reference such as "pets.yaml#/components/schemas/Pet" points to: its value, and its
// identity. from is the file that has the reference, and "" stands for the main file.
func (r *reader) resolveRef(from, ref string) (node, target, error) {
	name, pointer, _ := strings.Cut(ref, "#")
	pointer = unescapeIfValid(pointer)
	fail := func(err error) (node, target, error) {
		return node{}, target{}, fmt.Errorf("refers to %s, which %w", ref, err)
	}

	name, err := r.resolveFileName(from, unescapeIfValid(name))
	if err != nil {
		return fail(err)
	}
	f := r.loadFile(name)
	if f.err != nil {
		return fail(fmt.Errorf("cannot be read: %w", f.err))
	}
	value, tokens := resolvePointer(f.root, pointer)
	if value == nil {
		return fail(errNotFound)
	}

	place := strings.Join(tokens, ".")
	if name != "" {
		place = strings.TrimSuffix(name+"#"+place, "#")
	}
	return node{value: value, file: name, place: place}, target{file: name, pointer: pointer}, nil
}

// resolveFileName converts a file name that is relative to the file from to the form of [node.file]. It returns
// errRemote for a URL or an absolute path.
func (r *reader) resolveFileName(from, name string) (string, error) {
	name = strings.ReplaceAll(name, `\`, "/")
	if strings.Contains(name, ":") || path.IsAbs(name) {
		return "", errRemote
	}
	if name == "" {
		return from, nil
	}

	name = path.Join(path.Dir(from), name)
	if name == r.options.Name { // the main file, referred to by its name
		return "", nil
	}
	return name, nil
}

// unescapeIfValid decodes the percent-escapes of text, or returns it unchanged if one is malformed.
func unescapeIfValid(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// loadFile returns a file of the description. It loads each file only once.
func (r *reader) loadFile(name string) file {
	f, ok := r.files[name]
	if !ok {
		var data json.RawMessage
		data, f.err = r.options.Load(name)
		if f.err == nil {
			f.root, f.err = decode(data)
		}
		r.files[name] = f
	}
	return f
}

// resolvePointer returns the value in root that a JSON pointer (RFC 6901) selects, or nil. It also returns the
// pointer's unescaped tokens.
func resolvePointer(root any, pointer string) (value any, tokens []string) {
	parts := strings.Split(pointer, "/")
	if parts[0] != "" { // a pointer is empty or begins with a slash
		return nil, nil
	}

	value = root
	for _, escaped := range parts[1:] {
		token := pointerEscapes.Replace(escaped)
		tokens = append(tokens, token)

		list, _ := value.([]any)
		members, _ := value.(object)
		if index, err := strconv.Atoi(escaped); err == nil && index >= 0 && index < len(list) {
			value = list[index]
		} else {
			value = members[token]
		}
	}
	return value, tokens
}

// maxReferences bounds a chain of references to references.
const maxReferences = 32

// Values of the parameter tolerateRemote of [reader.followReferences].
const (
	remoteIsError   = false
	remoteIsWarning = true
)

// followReferences resolves the chain of references that begins at n, which is an object other than a schema. If it
// reports a problem, the result's value is nil. With tolerateRemote, a reference to the network causes only a warning.
func (r *reader) followReferences(n node, tolerateRemote bool) node {
	place := n.place
	for range maxReferences {
		if n.object() == nil {
			r.addError(place, "must be an object")
			return node{}
		}
		ref, isRef := n.object()["$ref"].(string)
		if !isRef {
			return n
		}

		var err error
		n, _, err = r.resolveRef(n.file, ref)
		if tolerateRemote && errors.Is(err, errRemote) {
			r.warn(lint.OpenAPIUnchecked, place, "is not checked: it "+err.Error())
			return node{}
		}
		if err != nil {
			r.addError(place, err.Error())
			return node{}
		}
	}
	r.addError(place, "refers to itself")
	return node{}
}

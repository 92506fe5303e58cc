package pathtree

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Tree is a radix tree that narrows many patterns down to the few that can match a path. It is immutable: an
// update copies the nodes on one branch. The nil tree is empty.
type Tree[T any] struct {
	label     string // folded text that leads here from the parent
	initials  string // first byte of each child's label
	children  []*Tree[T]
	param     *Tree[T] // continues at the end of the current segment
	exact     []T      // for paths that end here
	openEnded []T      // for any remainder
}

// key is the place of a pattern in a tree. It consists of literal text; a parameter stands for the rest of its segment.
type key struct {
	literals  []string // folded; the remainder of a segment lies between two of them
	openEnded bool     // whether anything may follow
}

func (p *Pattern) key() key {
	k := key{literals: []string{fold(p.prefix)}, openEnded: p.wildcard}
	for i, param := range p.params {
		if p.spansSegments(i) {
			k.openEnded = true
			break
		}
		if slash := strings.IndexByte(param.literalAfter, '/'); slash >= 0 {
			k.literals = append(k.literals, fold(param.literalAfter[slash:]))
		} else if p.isLast(i) {
			k.literals = append(k.literals, "")
		}
	}
	return k
}

// Update returns a tree in which edit has replaced the values at the place of a pattern. Similar patterns share
// a place. edit may modify its argument.
func (t *Tree[T]) Update(p *Pattern, edit func([]T) []T) *Tree[T] { return t.update(p.key(), edit) }

// update returns a copy of t with the edit applied at k, or nil if the copy is empty. k is the part of the key that
// follows the label of t. Its literals are modified.
func (t *Tree[T]) update(k key, edit func([]T) []T) *Tree[T] {
	next := new(Tree[T])
	if t != nil {
		*next = *t
	}

	switch {
	case k.literals[0] != "":
		next.updateChild(k, edit)
	case len(k.literals) > 1:
		afterParam := key{literals: k.literals[1:], openEnded: k.openEnded}
		next.param = next.param.update(afterParam, edit)
	case k.openEnded:
		next.openEnded = edit(slices.Clone(next.openEnded))
	default:
		next.exact = edit(slices.Clone(next.exact))
	}

	if next.param == nil && len(next.children)+len(next.exact)+len(next.openEnded) == 0 {
		return nil
	}
	return next
}

// updateChild continues the update in the child whose label begins like k, which it adds or splits if necessary. It
// modifies t, which must be a fresh copy.
func (t *Tree[T]) updateChild(k key, edit func([]T) []T) {
	text := k.literals[0]
	t.children = slices.Clone(t.children)
	i := strings.IndexByte(t.initials, text[0])
	if i < 0 {
		i = len(t.children)
		t.initials += text[:1]
		t.children = append(t.children, &Tree[T]{label: text})
	}

	child := t.children[i]
	common := 0
	for common < min(len(text), len(child.label)) && text[common] == child.label[common] {
		common++
	}
	if common < len(child.label) { // split the child where its label differs
		tail := *child
		tail.label = child.label[common:]
		child = &Tree[T]{label: text[:common], initials: tail.label[:1], children: []*Tree[T]{&tail}}
	}

	k.literals[0] = text[common:]
	t.children[i] = child.update(k, edit)
	if t.children[i] == nil {
		t.initials = t.initials[:i] + t.initials[i+1:]
		t.children = slices.Delete(t.children, i, i+1)
	}
}

// VisitCandidates calls visit for the values of all patterns that may match a folded path in some letter case, or
// without its trailing slash. Longer literal prefixes come first. [Pattern.Match] decides whether they do match. Each
// node is entered at most once.
func (t *Tree[T]) VisitCandidates(folded []byte, visit func(T)) {
	if t == nil || len(folded) < len(t.label) || string(folded[:len(t.label)]) != t.label {
		return
	}

	folded = folded[len(t.label):]
	if len(folded) > 0 {
		if i := strings.IndexByte(t.initials, folded[0]); i >= 0 {
			t.children[i].VisitCandidates(folded, visit)
		}
	}
	if len(folded) == 0 || string(folded) == "/" {
		for _, value := range t.exact {
			visit(value)
		}
	}

	if t.param != nil {
		end := bytes.IndexByte(folded, '/')
		if end < 0 {
			end = len(folded)
		}
		t.param.VisitCandidates(folded[end:], visit)
	}

	for _, value := range t.openEnded {
		visit(value)
	}
}

// AppendFolded appends a path in the form that all its letter cases share. Invalid UTF-8 is kept.
func AppendFolded(dst []byte, path string) []byte {
	for i := 0; i < len(path); i++ {
		c := path[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		} else if c >= utf8.RuneSelf {
			if r, size := utf8.DecodeRuneInString(path[i:]); size > 1 {
				// ſ (long s) folds to s only by way of S.
				dst = utf8.AppendRune(dst, unicode.ToLower(unicode.ToUpper(r)))
				i += size - 1
				continue
			}
		}
		dst = append(dst, c)
	}
	return dst
}

func fold(s string) string { return string(AppendFolded(nil, s)) }

// VisitPrefix calls visit once for the values of all patterns that may match a path that begins with prefix.
func (t *Tree[T]) VisitPrefix(prefix string, visit func(T)) { t.visitPrefix(fold(prefix), visit) }

// visitPrefix is VisitPrefix for a folded prefix, which starts at the label of t.
func (t *Tree[T]) visitPrefix(prefix string, visit func(T)) {
	if t == nil {
		return
	}

	common := min(len(prefix), len(t.label))
	if prefix[:common] != t.label[:common] {
		return
	}
	prefix = prefix[common:]

	if prefix == "" {
		for _, value := range t.exact {
			visit(value)
		}
	}
	for _, value := range t.openEnded {
		visit(value)
	}

	for _, child := range t.children {
		child.visitPrefix(prefix, visit)
	}
	segment, _, _ := strings.Cut(prefix, "/")
	t.param.visitPrefix(prefix[len(segment):], visit)
}

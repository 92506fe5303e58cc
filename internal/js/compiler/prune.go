package compiler

import (
	"regexp"
	"slices"
	"strings"
)

// esbuild keeps all of a namespace that a package re-exports, such as z of zod with its dozens of locales:
//
//	var z = {};
//	__export(z, {
//	  object: () => object
//	});
//
// If a stored bundle only ever writes z.name, the other members can go. So can the calls of __name that keep unused
// functions alive. The compiler's own run of esbuild then drops their code.

const (
	exportHelper = "\nvar __export = (target, all) => {\n"
	// maxNamespaceDepth bounds the passes: removing a member can free the namespace that it refers to.
	maxNamespaceDepth = 4
)

var (
	exportCall   = regexp.MustCompile(`^__export\(([\w$]+), \{\n`)
	exportMember = regexp.MustCompile(`^  ([\w$]+): \(\) => ([\w$]+),?\n`)
	nameCall     = regexp.MustCompile(`^__name\(([\w$]+), "([\w$]+)"\);\n`)
)

// usage is how a bundle uses its names, whatever their scopes.
type usage struct {
	whole, partial map[string]int     // how often a name occurs without and with a dot after it
	members        map[[2]string]bool // object.member
	calls          []int              // offsets of the top-level calls of __export and __name
}

// usageOf returns nil if the code can be tokenized in several ways.
func usageOf(code string) *usage {
	u := &usage{whole: map[string]int{}, partial: map[string]int{}, members: map[[2]string]bool{}}
	for s := (scanner{src: code}); s.next() != tokEOF; {
		if s.fork != nil {
			return nil
		}
		if !isWordByte(code[s.start]) {
			continue
		}
		name := code[s.start:s.pos]
		if rest, ok := strings.CutPrefix(code[s.pos:], "."); ok && rest != "" && isWordByte(rest[0]) {
			member := scanner{src: rest}
			member.next()
			u.members[[2]string{name, rest[:member.pos]}] = true
			u.partial[name]++
			continue
		}
		u.whole[name]++
		if len(s.control) == 0 && (name == "__export" || name == "__name") && strings.HasSuffix(code[:s.start], "\n") {
			u.calls = append(u.calls, s.start)
		}
	}
	return u
}

// pruneNamespaces blanks the lines of a bundle that only keep unused code alive. Positions do not change.
func pruneNamespaces(code string) string {
	if !strings.Contains(code, exportHelper) {
		return code
	}
	u := usageOf(code)
	if u == nil {
		return code
	}
	out := []byte(code)
	line := func(at int) string { return code[at : at+strings.IndexByte(code[at:], '\n')+1] }
	blank := func(at int) { copy(out[at:], strings.Repeat(" ", len(line(at))-1)) }
	for range maxNamespaceDepth {
		for _, at := range u.calls {
			call := exportCall.FindStringSubmatch(line(at))
			if call == nil || u.whole[call[1]] != 2 || !strings.HasSuffix(code[:at], "\nvar "+call[1]+" = {};\n") || u.reflects(call[1]) {
				continue
			}
			u.whole[call[1]] = 0 // done
			for at += len(call[0]); strings.HasPrefix(line(at), "  "); at += len(line(at)) {
				m := exportMember.FindStringSubmatch(line(at))
				if m != nil && !u.members[[2]string{call[1], m[1]}] && !u.members[[2]string{"this", m[1]}] {
					blank(at)
					u.whole[m[2]]--
				}
			}
		}
	}
	for _, at := range u.calls {
		if m := nameCall.FindStringSubmatch(line(at)); m != nil && (m[1] == m[2] || u.whole[m[1]]+u.partial[m[1]] == 2) {
			blank(at)
		}
	}
	return string(out)
}

// reflects reports whether a method of Object.prototype can reveal the members of an object.
func (u *usage) reflects(object string) bool {
	return slices.ContainsFunc([]string{"hasOwnProperty", "propertyIsEnumerable", "valueOf", "__lookupGetter__"}, func(method string) bool {
		return u.members[[2]string{object, method}]
	})
}

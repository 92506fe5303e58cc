package compiler

import (
	"regexp"
	"slices"
	"strings"
)

// esbuild cannot tree-shake a namespace that a package re-exports. For example, it keeps every member of zod's
// namespace z, including dozens of locales:
//
//	var z = {};
//	__export(z, {
//	  object: () => object
//	});
//
// This file removes the unused members. That is safe if the bundle uses z only in the form z.name, and if none of the
// called members uses "this". It also removes the __name calls that keep unused functions alive. When the compiler
// later runs esbuild, tree shaking drops the unreferenced code.

// maxNamespaceDepth limits the number of pruning passes. Several are needed, because removing a member can make a
// nested namespace prunable.
const maxNamespaceDepth = 4

// These patterns must not rely on the exact name of any variable. esbuild appends a number to each name that another
// one in the bundle would collide with, even to those of its own helpers and their parameters.
var (
	exportDefinition = regexp.MustCompile(
		`\nvar (__export\d*) = \(\w+, \w+\) => \{\n  for \(var \w+ in \w+\)\n    __defProp\d*\(`,
	)
	nameDefinition = regexp.MustCompile(`\nvar (__name\d*) = \(\w+, \w+\) => __defProp\d*\(\w+, "name", `)

	exportCall   = regexp.MustCompile(`^__export\d*\(([\w$]+), \{\n`)
	exportMember = regexp.MustCompile(`^  ([\w$]+): \(\) => ([\w$]+),?\n`)
	topFunction  = regexp.MustCompile(
		`^(?:async )?function\*? ([\w$]+)\(|^var ([\w$]+) = /\* @__PURE__ \*/ __name\d*\((?:async )?\(`,
	)
	nameCall = regexp.MustCompile(`^__name\d*\(([\w$]+), "([\w$]+)"\);\n`)
)

// helperIn returns the name that a bundle has for the helper with the given definition, or "" if it has none.
func helperIn(code string, definition *regexp.Regexp) string {
	m := definition.FindStringSubmatch(code)
	if m == nil {
		return ""
	}
	return m[1]
}

// usage records how a bundle uses each identifier, ignoring scopes.
type usage struct {
	whole, partial map[string]int     // uses of each name on its own (whole) and as name.member (partial)
	memberAccesses map[[2]string]bool // has a key {object, member} per access; true if the member is called
	thisFree       map[string]bool    // the top-level functions that do not use the this keyword
	calls          []int              // offsets of the top-level calls of __export and __name
}

// usageOf scans code for uses of identifiers. helpers are its names for __export and __name. It returns nil if the code
// can be tokenized in several ways.
func usageOf(code string, helpers ...string) *usage {
	u := &usage{
		whole:          map[string]int{},
		partial:        map[string]int{},
		memberAccesses: map[[2]string]bool{},
		thisFree:       map[string]bool{},
	}

	var tracker functionTracker
	s := scanner{src: code}
	for s.next() != tokEOF {
		if s.alternative != nil { // a slash may be a division or a regular expression
			return nil
		}

		followsNew := tracker.previous == "new"
		tracker.follow(&s, u.thisFree)
		if !isWordByte(code[s.start]) {
			continue
		}

		name := code[s.start:s.pos]
		if rest, ok := strings.CutPrefix(code[s.pos:], "."); ok && rest != "" && isWordByte(rest[0]) {
			u.recordMemberAccess(name, rest, followsNew)
			continue
		}

		u.whole[name]++
		// bracketIsControl has an element for each open bracket.
		startsTopLevelLine := len(s.bracketIsControl) == 0 && strings.HasSuffix(code[:s.start], "\n")
		if startsTopLevelLine && slices.Contains(helpers, name) {
			u.calls = append(u.calls, s.start)
		}
	}
	return u
}

// recordMemberAccess records a use of the form object.member. rest is the code after the dot, and followsNew says
// whether the keyword new precedes the access, which makes it no method call.
func (u *usage) recordMemberAccess(object, rest string, followsNew bool) {
	member := scanner{src: rest}
	member.next()
	key := [2]string{object, rest[:member.pos]}

	after := strings.TrimPrefix(rest[member.pos:], "?.")
	called := !followsNew && strings.HasPrefix(after, "(")
	tagsTemplate := strings.HasPrefix(after, "`")
	u.memberAccesses[key] = u.memberAccesses[key] || called || tagsTemplate
	u.partial[object]++
}

// functionTracker tracks the function to which a token belongs.
type functionTracker struct {
	function string   // the top-level function, or ""
	nested   int      // bracket depth of a nested function with its own this binding, or 0
	previous string   // text of the previous token
	heads    []string // for each unclosed "(", the token before it
	head     string   // the token before the most recently closed "(...)", such as "if"
}

// follow updates the state for the scanner's current token. It records in thisFree which top-level functions do not use
// "this".
func (t *functionTracker) follow(s *scanner, thisFree map[string]bool) {
	text := s.src[s.start:s.pos]
	depth := len(s.bracketIsControl) // the number of open brackets
	switch {
	case depth < t.nested: // the nested function has ended
		t.nested = 0
	case depth == 0 && s.followsNewline && isWordByte(text[0]): // a new top-level statement
		line, _, _ := strings.Cut(s.src[s.start:], "\n")
		t.function = ""
		if m := topFunction.FindStringSubmatch(line); m != nil {
			t.function = m[1] + m[2] // only one of the two groups has matched
			thisFree[t.function] = true
		}
	case t.nested > 0: // its this is not that of the top-level function
	case text == "this":
		delete(thisFree, t.function)
	case text == "(":
		t.heads = append(t.heads, t.previous)
	case text == ")" && len(t.heads) > 0:
		t.head = t.heads[len(t.heads)-1]
		t.heads = t.heads[:len(t.heads)-1]
	case text == "{" && depth > 1 && t.previous == ")": // a nested function or method, unless it is a control statement
		if !slices.Contains([]string{"if", "for", "await", "while", "with", "switch", "catch"}, t.head) {
			t.nested = depth
		}
	}
	t.previous = text
}

// pruneUnusedExports removes the unused members of __export calls, and unneeded __name calls, from code, which is an
// esbuild bundle. Both would prevent tree shaking. The lines are overwritten with spaces, so the source map stays
// valid.
func pruneUnusedExports(code string) string {
	export := helperIn(code, exportDefinition)
	if export == "" {
		return code
	}
	u := usageOf(code, export, helperIn(code, nameDefinition))
	if u == nil {
		return code
	}

	out := []byte(code)
	for range maxNamespaceDepth {
		for _, at := range u.calls {
			u.pruneNamespace(out, code, at)
		}
	}

	for _, at := range u.calls {
		if m := nameCall.FindStringSubmatch(lineAt(code, at)); m != nil && !u.needsNameCall(m[1], m[2]) {
			blankLine(out, code, at)
		}
	}
	return string(out)
}

// pruneNamespace blanks the unused members in out, a copy of code, if the call at code[at] is one of __export that can
// be pruned safely. It subtracts the removed uses from u.
func (u *usage) pruneNamespace(out []byte, code string, at int) {
	call := exportCall.FindStringSubmatch(lineAt(code, at))
	if call == nil {
		return
	}
	namespace := call[1]
	usedAsWhole := u.whole[namespace] != 2 // the declaration and this call are two uses
	declaredAbove := strings.HasSuffix(code[:at], "\nvar "+namespace+" = {};\n")
	if usedAsWhole || !declaredAbove || u.isInspected(namespace) {
		return
	}

	u.whole[namespace] = 0 // skip this namespace in later passes
	for memberOffset, variable := range u.unusedMembers(namespace, code, at+len(call[0])) {
		blankLine(out, code, memberOffset)
		u.whole[variable]--
	}
}

// lineAt returns the line that begins at code[at], with its newline.
func lineAt(code string, at int) string { return code[at : at+strings.IndexByte(code[at:], '\n')+1] }

// blankLine overwrites the line that begins at code[at] with spaces in out, a copy of code. It keeps the newline.
func blankLine(out []byte, code string, at int) {
	copy(out[at:], strings.Repeat(" ", len(lineAt(code, at))-1))
}

// needsNameCall reports whether the call __name(function, givenName), which sets the function's name property, has an
// effect: it changes the name of a function that is used.
func (u *usage) needsNameCall(function, givenName string) bool {
	isUnused := u.whole[function]+u.partial[function] == 2 // the declaration and this call are two uses
	return function != givenName && !isUnused
}

// unusedMembers finds the members of a namespace object that are never read. The member list starts at code[at]. The
// result maps the offset of each unused member's line to the exported variable. It is nil if pruning is unsafe.
func (u *usage) unusedMembers(object, code string, at int) map[int]string {
	unused := map[int]string{}
	for line := range strings.Lines(code[at:]) {
		if line == "});\n" {
			break
		}
		m := exportMember.FindStringSubmatch(line)
		if m == nil {
			return nil
		}
		member, variable := m[1], m[2]
		if called, read := u.memberAccesses[[2]string{object, member}]; !read {
			unused[at] = variable
		} else if called && !u.thisFree[variable] {
			return nil // it could reach other members through this
		}
		at += len(line)
	}
	return unused
}

// isInspected reports whether the bundle calls an Object.prototype method on the object, such as hasOwnProperty. Such a
// method could detect that members were removed.
func (u *usage) isInspected(object string) bool {
	return slices.ContainsFunc([]string{
		"hasOwnProperty", "propertyIsEnumerable", "valueOf", "__lookupGetter__",
	}, func(method string) bool {
		return u.memberAccesses[[2]string{object, method}]
	})
}

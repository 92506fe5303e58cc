package console

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"unicode"

	scripts "github.com/dgate-io/caddy-dgate/types"
)

// declarations describes what a module's code can use, for completion in the editor. It is read from the TypeScript
// declarations.
type declarations struct {
	// Types has interfaces by their names.
	Types map[string]*declaredType `json:"types"`
	// Modules has the exports of what can be imported.
	Modules map[string][]declared `json:"modules"`
	Globals []declared            `json:"globals"`
	// Hooks are the functions that a module can export.
	Hooks []declared `json:"hooks"`
}

type declaredType struct {
	Extends []string   `json:"extends,omitempty"`
	Omits   []string   `json:"omits,omitempty"` // the members that it does not inherit
	Members []declared `json:"members"`
}

type declared struct {
	Name string `json:"name"`
	// Text is the declaration without its name, as in "(name: string): string".
	Text string `json:"text"`
	Help string `json:"help,omitempty"`
}

var (
	interfaceLine = regexp.MustCompile(`^(?:export )?interface (\w+)(?:<.*?>)?(?: extends (.*?))? \{(\})?$`)
	moduleLine    = regexp.MustCompile(`^declare module "(.+)" \{$`)
	hookLine      = regexp.MustCompile(`^type (\w+) = (\((?:ctx|event): .*);$`)
	aliasLine     = regexp.MustCompile(`^type (\w+) = (\w+);$`)
	exportLine    = regexp.MustCompile(`^export (?:function|const) ([\w$]+)(.*);$`)
	globalLine    = regexp.MustCompile(`^declare (?:function|var) ([\w$]+)(.*?);?$`)
	memberLine    = regexp.MustCompile(`^(?:readonly )?([A-Za-z_$][\w$]*)(\??(?:[:(<]).*);$`)
	getterLine    = regexp.MustCompile(`^get (\w+)\(\)`)
	quotedNames   = regexp.MustCompile(`"(\w+)"`)
	typeNames     = regexp.MustCompile(`\b[A-Z]\w*`)
)

// declarationReader reads declarations line by line. The indentation shows what a line belongs to.
type declarationReader struct {
	all         declarations
	aliases     []declared    // each has the name of another type as its text
	module      string        // the module that the line is in, or ""
	iface       *declaredType // the interface that the line is in, or nil
	memberDepth int           // the indentation of that interface's members
	comment     []string      // the lines of the preceding doc comment
}

// declarationsJSON returns the declarations of the modules' API as JSON, for the console's editor.
func declarationsJSON() ([]byte, error) {
	r := declarationReader{all: declarations{Types: map[string]*declaredType{}, Modules: map[string][]declared{}}}
	for line := range strings.Lines(scripts.Declarations) {
		text := strings.TrimSpace(line)
		if strings.HasPrefix(text, "/**") || strings.HasPrefix(text, "*") {
			r.comment = append(r.comment, strings.Trim(text, "/* "))
			continue
		}
		indentation := len(line) - len(strings.TrimLeft(line, "\t"))
		r.readLine(text, indentation)
		r.comment = nil
	}

	r.resolveHookAliases()
	return json.Marshal(r.all)
}

// resolveHookAliases replaces a type that several hooks share, such as MessageHook, with those hooks.
func (r *declarationReader) resolveHookAliases() {
	isShared := map[string]bool{}
	for _, alias := range r.aliases {
		target := hookName(alias.Text)
		i := slices.IndexFunc(r.all.Hooks, func(hook declared) bool { return hook.Name == target })
		if i < 0 {
			continue
		}

		isShared[target] = true
		hook := declared{Name: hookName(alias.Name), Text: r.all.Hooks[i].Text, Help: alias.Help}
		r.all.Hooks = append(r.all.Hooks, hook)
	}

	r.all.Hooks = slices.DeleteFunc(r.all.Hooks, func(hook declared) bool { return isShared[hook.Name] })
}

// readLine records what one line of the TypeScript declarations declares. text is the trimmed line, and depth is its
// indentation, in tabs.
func (r *declarationReader) readLine(text string, depth int) {
	if depth == 0 {
		r.module = ""
	}
	if depth < r.memberDepth {
		r.iface = nil
	}

	if m := interfaceLine.FindStringSubmatch(text); m != nil {
		r.beginInterface(m[1], m[2], depth)
		return
	}

	if m := moduleLine.FindStringSubmatch(text); m != nil {
		r.module = m[1]
		r.all.Modules[r.module] = []declared{}
		return
	}

	text = getterLine.ReplaceAllString(text, "$1") // it is used like a property

	// Each of these patterns captures a name, and then the rest of its declaration.
	if m := memberLine.FindStringSubmatch(text); m != nil && r.iface != nil && depth == r.memberDepth {
		r.iface.Members = r.appendDeclared(r.iface.Members, m[1], m[2])
	} else if m := exportLine.FindStringSubmatch(text); m != nil && r.module != "" && depth == 1 {
		r.all.Modules[r.module] = r.appendDeclared(r.all.Modules[r.module], m[1], m[2])
	} else if m := globalLine.FindStringSubmatch(text); m != nil && depth == 0 {
		r.all.Globals = r.appendDeclared(r.all.Globals, m[1], m[2])
	} else if m := hookLine.FindStringSubmatch(text); m != nil {
		r.all.Hooks = r.appendDeclared(r.all.Hooks, hookName(m[1]), m[2])
	} else if m := aliasLine.FindStringSubmatch(text); m != nil {
		r.aliases = r.appendDeclared(r.aliases, m[1], m[2])
	}
}

// beginInterface makes the named interface the current one. extends is the text after that keyword, or "".
func (r *declarationReader) beginInterface(name, extends string, depth int) {
	r.iface = r.all.Types[name] // an interface may be declared in several parts
	r.memberDepth = depth + 1
	if r.iface == nil {
		r.iface = &declaredType{Members: []declared{}}
		r.all.Types[name] = r.iface
	}
	r.iface.Extends = append(r.iface.Extends, typeNames.FindAllString(extends, -1)...)

	if strings.HasPrefix(extends, "Omit<") {
		for _, m := range quotedNames.FindAllStringSubmatch(extends, -1) {
			r.iface.Omits = append(r.iface.Omits, m[1])
		}
	}
}

// hookName returns the name of a hook, which is that of its type in lower camel case.
func hookName(typeName string) string {
	name := []rune(typeName)
	name[0] = unicode.ToLower(name[0])
	return string(name)
}

// appendDeclared appends a declaration, with the preceding doc comment as its help. Of an overloaded function, only the
// first form is kept.
func (r *declarationReader) appendDeclared(list []declared, name, text string) []declared {
	for _, d := range list {
		if d.Name == name {
			return list
		}
	}

	help, _, _ := strings.Cut(strings.Join(r.comment, " "), "@") // without tags such as @param
	return append(list, declared{Name: name, Text: text, Help: strings.TrimSpace(help)})
}

package console

import (
	"encoding/json"
	"regexp"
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
	exportLine    = regexp.MustCompile(`^export (?:function|const) ([\w$]+)(.*);$`)
	globalLine    = regexp.MustCompile(`^declare (?:function|var) ([\w$]+)(.*?);?$`)
	memberLine    = regexp.MustCompile(`^(?:readonly )?([A-Za-z_$][\w$]*)(\??(?:[:(<]).*);$`)
	typeNames     = regexp.MustCompile(`\b[A-Z]\w*`)
)

// declarationReader reads declarations line by line. The indentation shows what a line belongs to.
type declarationReader struct {
	all         declarations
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
	return json.Marshal(r.all)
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
		name, extends := m[1], m[2]
		r.iface = r.all.Types[name] // an interface may be declared in several parts
		r.memberDepth = depth + 1
		if r.iface == nil {
			r.iface = &declaredType{Members: []declared{}}
			r.all.Types[name] = r.iface
		}
		r.iface.Extends = append(r.iface.Extends, typeNames.FindAllString(extends, -1)...)
		return
	}

	if m := moduleLine.FindStringSubmatch(text); m != nil {
		r.module = m[1]
		r.all.Modules[r.module] = []declared{}
		return
	}

	// Each of these patterns captures a name, and then the rest of its declaration.
	if m := memberLine.FindStringSubmatch(text); m != nil && r.iface != nil && depth == r.memberDepth {
		r.addDeclaration(&r.iface.Members, m[1], m[2])
	} else if m := exportLine.FindStringSubmatch(text); m != nil && r.module != "" && depth == 1 {
		exports := r.all.Modules[r.module]
		r.addDeclaration(&exports, m[1], m[2])
		r.all.Modules[r.module] = exports
	} else if m := globalLine.FindStringSubmatch(text); m != nil && depth == 0 {
		r.addDeclaration(&r.all.Globals, m[1], m[2])
	} else if m := hookLine.FindStringSubmatch(text); m != nil {
		name := []rune(m[1])
		name[0] = unicode.ToLower(name[0]) // a hook is named like its type, in lower camel case
		r.addDeclaration(&r.all.Hooks, string(name), m[2])
	}
}

// addDeclaration appends a declaration, with the preceding doc comment as its help. Of an overloaded function, only the
// first form is kept.
func (r *declarationReader) addDeclaration(to *[]declared, name, text string) {
	for _, d := range *to {
		if d.Name == name {
			return
		}
	}

	help, _, _ := strings.Cut(strings.Join(r.comment, " "), "@") // without tags such as @param
	*to = append(*to, declared{Name: name, Text: text, Help: strings.TrimSpace(help)})
}

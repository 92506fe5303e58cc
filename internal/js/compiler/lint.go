package compiler

import (
	"cmp"
	"slices"

	"github.com/dop251/goja/ast"

	"github.com/dgate-io/caddy-dgate/internal/js/regex"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// MaxFindings limits the lengths of Globals and Patterns in [Findings].
const MaxFindings = 10

// Findings are probable bugs in code that compiles. Third-party packages are not checked.
type Findings struct {
	// Globals lists the first use of each undefined global. A use is omitted if the code defines the global itself, or
	// if a feature test such as typeof x guards the use.
	Globals []Reference
	// Patterns holds warnings about regular expressions, Cloudflare Workers features and tests with a constant result.
	// Each warning includes its source position.
	Patterns lint.Findings
	// HooksServingContent names the hooks that return a successful response, which is a bug if they run before a guard.
	HooksServingContent []string
}

// Lint returns the findings for all of src, including the exports that tree shaking has removed from s, because other
// modules may import those. If there are such exports, Lint bundles src again. It caches the result. s must have been
// compiled from src alone.
func (s *Script) Lint(src Source, o Options) Findings {
	s.lintOnce.Do(func() { s.fullFindings = s.lintAllExports(src, o) })
	return s.fullFindings
}

// lintAllExports is [Script.Lint] without the cache. If src cannot be bundled again, it returns the findings of s.
func (s *Script) lintAllExports(src Source, o Options) Findings {
	isTreeShaken := func(name string) bool {
		return name != "default" && !slices.Contains(o.DataExports, name) && !slices.Contains(o.Hooks, name)
	}
	if !slices.ContainsFunc(exportsOf(string(src.Code)), isTreeShaken) {
		return s.Findings
	}

	o.StubMissingImports = true
	b := newBundler([]Source{src}, o)
	b.keepAllExports = true
	b.parseAsTSX = s.parsedAsTSX
	bundled, err := b.bundle()
	if err != nil {
		return s.Findings
	}
	parsed, err := bundled.parse()
	if err != nil {
		return s.Findings
	}
	return parsed.lint(src, o)
}

// lint returns the findings for a parsed bundle. It walks the tree once, and shows each node to every check.
func (t *tree) lint(entry Source, o Options) (found Findings) {
	globalUses := &globals{
		tree:           t,
		runtimeDefines: o.HasGlobal,
		// CommonJS and built-in names.
		defined: map[string]bool{"arguments": true, "require": true, "module": true, "exports": true},
	}
	worker := newWorkerChecker(t)

	add := func(rule lint.Rule, node ast.Node, warning string) {
		if len(found.Patterns) < MaxFindings {
			if position := t.editablePosition(node.Idx0()); position != "" { // empty in a third-party package
				found.Patterns.Add(rule, "", "%s: %s", position, warning)
			}
		}
	}

	walk(t.Program, func(node any) {
		globalUses.collect(node)
		findConstantTests(node, entry.StandardObjects, add)
		if entry.StandardObjects {
			findOpenGuards(node, add)
		}
		if hook, ok := hookServingContent(node); ok {
			found.HooksServingContent = append(found.HooksServingContent, hook)
		}

		rule := lint.WorkersDifference
		warning := cmp.Or(ineffectiveFeatureWarning(node), worker.differenceWarning(node))
		if pattern, ok := constantPattern(node); ok {
			rule = lint.RegexpSyntax
			warning = regex.Warning(pattern)
		}
		if warning != "" {
			add(rule, node.(ast.Node), warning)
		}
	})
	found.Globals = globalUses.unguardedUses(MaxFindings)
	return found
}

// constantPattern returns the regular expression of a literal, or of a call of RegExp with string literals.
func constantPattern(node any) (regex.OriginalPattern, bool) {
	var callee ast.Expression
	var args []ast.Expression
	switch n := node.(type) {
	case *ast.RegExpLiteral:
		return regex.OriginalPattern{Source: n.Pattern, Flags: n.Flags}, true
	case *ast.NewExpression:
		callee = n.Callee
		args = n.ArgumentList
	case *ast.CallExpression:
		callee = n.Callee
		args = n.ArgumentList
	}

	if !isIdentifierNamed(callee, "RegExp") || len(args) == 0 {
		return regex.OriginalPattern{}, false
	}
	pattern := regex.OriginalPattern{Source: keyName(args[0]).String()}
	if len(args) > 1 {
		pattern.Flags = keyName(args[1]).String()
	}
	return pattern, true
}

// exportsOf returns the names that code exports. For a declaration of several variables, it returns only the first
// name. An unrecognized form of export yields "".
func exportsOf(code string) (names []string) {
	s := scanner{src: code}
	for s.next() != tokEOF {
		if s.tok != tokKeyword || s.text != "export" {
			continue
		}

		s.next()
		if s.tok == tokOpen {
			names = appendListedExports(names, &s)
			continue
		}

		// It is a declaration.
		for slices.Contains([]string{"async", "function", "const", "let", "var"}, s.text) {
			s.next()
		}
		if s.text != "type" && s.text != "interface" {
			names = append(names, s.text)
		}
	}
	return names
}

// appendListedExports reads a list such as { a, b as c }, with s at the opening brace, and appends the exported names.
// Each is the token before a comma or the closing brace.
func appendListedExports(names []string, s *scanner) []string {
	previous := ""
	for s.tok != tokClose && s.next() != tokEOF {
		if previous != "" && (s.tok == tokComma || s.tok == tokClose) {
			names = append(names, previous)
		}
		previous = s.text
	}
	return names
}

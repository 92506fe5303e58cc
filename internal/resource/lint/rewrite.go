package lint

import (
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// foreignReference matches what refers to a part of the path in other gateways: $1, ${id} and /:id.
var foreignReference = regexp.MustCompile(`\$[1-9]\b|\$\{\w+\}|/:\w+`)

// checkRewrite refuses a rewrite that refers to a part of the path in the syntax of another gateway, because the
// upstream would get the reference literally.
func (fs *Findings) checkRewrite(r *resource.Route) {
	for _, found := range foreignReference.FindAllString(r.Rewrite, -1) {
		text := strings.TrimPrefix(found, "/")
		fs.addIf(isReference(r, text), Defect, "rewrite",
			"rewrite sends %s literally: write a parameter as {name} and the wildcard as {*}, or %%%X for a literal %c",
			text, text[0], text[0])
	}
}

// isReference reports whether text such as $1 or :id in the rewrite of a route is meant as a reference. Some upstreams
// have such text in their paths, as in /v1/:batch.
func isReference(r *resource.Route, text string) bool {
	if name, hasColon := strings.CutPrefix(text, ":"); hasColon {
		return hasParameter(r, name) || name == "splat" // Netlify's name for the wildcard
	}
	if strings.HasPrefix(text, "${") {
		return true
	}

	// A number is taken literally only in a rewrite that has parameters, and leaves none out that it could stand for.
	isLeftOut := func(name string) bool { return !strings.Contains(r.Rewrite, "{"+name+"}") }
	leavesOutParameter := slices.ContainsFunc(r.Paths, func(path string) bool {
		return slices.ContainsFunc(resource.PatternParams(path), isLeftOut)
	})
	return leavesOutParameter || !strings.Contains(r.Rewrite, "{")
}

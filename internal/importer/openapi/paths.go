package openapi

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	// nonNameCharacters are the characters that names of resources do not keep.
	nonNameCharacters = regexp.MustCompile(`[^a-zA-Z0-9_]+`)
	// templateParameter is a parameter in a path template.
	templateParameter = regexp.MustCompile(`\{[^{}:]+\}`)
	// multiSegmentValue is a value of several path segments, such as shelves/*/books/**.
	multiSegmentValue = regexp.MustCompile(`^([\w-]+|\*)(/([\w-]+|\*))*(/\*\*)?$|^\*\*$`)
	// wildcards turns the patterns that grpc-gateway writes for such values into that form.
	wildcards = strings.NewReplacer("[^/]+", "*", ".+", "**", ".*", "**")
)

// resourceNameOr turns text into a valid resource name. It returns fallback if nothing of text is left.
func resourceNameOr(text, fallback string) string {
	name := strings.Trim(nonNameCharacters.ReplaceAllString(text, "-"), "-_")
	return cmp.Or(name[:min(len(name), resource.MaxNameLength-4)], fallback) // leaves room for a number
}

// nameSet has the names that are taken, each with the last number that was appended to it.
type nameSet map[string]int

// reserveUnique reserves and returns a name, or a numbered form of it if it is taken.
func (n nameSet) reserveUnique(name string) string {
	free := name
	for n[free] > 0 {
		n[name]++
		suffix := "-" + strconv.Itoa(n[name])
		free = name[:min(len(name), resource.MaxNameLength-len(suffix))] + suffix
	}
	n[free] = 1
	return free
}

// withoutQuery removes a query, which some descriptions have in a path template.
func withoutQuery(template string) string {
	if path, _, _ := strings.Cut(template, "?"); strings.Count(path, "{") == strings.Count(path, "}") {
		return path
	}
	return template // the question mark is part of a regular expression
}

// routePatterns returns the route patterns for a path template, and the path parameters that the validate policy is to
// check.
//
// A parameter such as {name=shelves/*} spans several segments, which the pattern then spells out. If only the
// parameter's schema says so, generated clients encode the slashes in its value, so the template itself becomes a
// second pattern.
func (r *reader) routePatterns(
	template string,
	op *openapi3.Operation,
) (patterns []string, pathParams map[string]bool) {
	template, _, _ = strings.Cut(template, "#") // a suffix that only distinguishes operations
	template = withoutQuery(template)

	taken := nameSet{}
	needsSecondPattern := false
	pathParams = map[string]bool{}
	var pattern strings.Builder
	end := 0 // how much of template has been converted
	for _, span := range templateParameter.FindAllStringIndex(template, -1) {
		open, closing := span[0], span[1]-1 // the positions of the braces
		before := template[end:open]
		if strings.Count(before, "{") > strings.Count(before, "}") { // a repeat count in {id:[0-9]{4}}
			continue
		}
		pattern.WriteString(before)
		end = closing + 1
		name, segments, fromSchema := r.parseTemplateParameter(template[open+1:closing], op)

		// A route's pattern can have a wildcard for several segments only at its end. Elsewhere, such a parameter
		// stands for a single segment, as an ordinary one does.
		innerWildcard := strings.HasSuffix(segments, "**") && end < len(template)
		if segments == "*" || !multiSegmentValue.MatchString(segments) || innerWildcard {
			pathParams[name] = true
			pattern.WriteString("{" + taken.reserveUnique(name) + "}")
			continue
		}

		needsSecondPattern = needsSecondPattern || fromSchema
		pattern.WriteString(spellOutSegments(name, segments, taken))
	}

	patterns = []string{pattern.String() + template[end:]}
	if needsSecondPattern && !strings.Contains(template, "=") {
		patterns = append(patterns, template)
		for _, name := range templateParameter.FindAllString(template, -1) {
			pathParams[strings.Trim(name, "{}")] = true
		}
	}
	return patterns, pathParams
}

// parseTemplateParameter parses the text between the braces of a parameter in a path template. segments is what its
// value looks like, such as shelves/*, or "" if that is unknown. fromSchema is true if segments comes from the pattern
// in the parameter's schema, and not from the template.
func (r *reader) parseTemplateParameter(text string, op *openapi3.Operation) (name, segments string, fromSchema bool) {
	name, segments, _ = strings.Cut(text, "=")
	if plain := strings.Trim(name, "+*"); plain != name { // {+name} and {name*} take any number of segments
		return plain, "**", false
	}
	p := op.Parameters.GetByInAndName("path", name)
	if p == nil || segments != "" {
		return name, segments, false
	}

	// The source has the parameter's schema as it is written in the file.
	src, _ := r.sourceOf(p.Extensions)
	expression := src.schema.member("pattern").text()
	segments = wildcards.Replace(strings.Trim(expression, "^$"))
	if !strings.Contains(segments, "/") {
		return name, "", false
	}
	return name, segments, true
}

// spellOutSegments turns the segments of a parameter into a part of a route's pattern: shelves/*/books/** becomes
// shelves/{name-part}/books/*. It reserves the new names in taken.
func spellOutSegments(name, segments string, taken nameSet) string {
	parts := strings.Split(segments, "/")
	for i, part := range parts {
		switch part {
		case "*":
			parts[i] = "{" + taken.reserveUnique(name+"-part") + "}"
		case "**":
			parts[i] = "*"
		}
	}
	return strings.Join(parts, "/")
}

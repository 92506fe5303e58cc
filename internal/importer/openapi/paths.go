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
		before := template[end:span[0]]
		if strings.Count(before, "{") > strings.Count(before, "}") { // a repeat count in {id:[0-9]{4}}
			continue
		}
		pattern.WriteString(before)
		end = span[1]

		// segments is what the parameter's value looks like, such as shelves/*. {+name} and {name*} take any number of
		// them.
		name, segments, _ := strings.Cut(template[span[0]+1:end-1], "=")
		if plain := strings.Trim(name, "+*"); plain != name {
			name = plain
			segments = "**"
		}

		fromSchemaPattern := false
		if p := op.Parameters.GetByInAndName("path", name); p != nil && segments == "" {
			// The source has the parameter's schema as it is written in the file.
			s, _ := r.sourceOf(p.Extensions)
			expression := s.schema.member("pattern").text()
			segments = wildcards.Replace(strings.Trim(expression, "^$"))
			if !strings.Contains(segments, "/") {
				segments = ""
			}
			fromSchemaPattern = true
		}

		// A route's pattern can have a wildcard for several segments only at its end. Elsewhere, such a parameter
		// stands for a single segment, as an ordinary one does.
		innerWildcard := strings.HasSuffix(segments, "**") && end < len(template)
		if segments == "*" || !multiSegmentValue.MatchString(segments) || innerWildcard {
			pathParams[name] = true
			pattern.WriteString("{" + taken.reserveUnique(name) + "}")
			continue
		}

		// Spell out the segments: shelves/*/books/** becomes shelves/{name-part}/books/*.
		needsSecondPattern = needsSecondPattern || fromSchemaPattern
		parts := strings.Split(segments, "/")
		for i, part := range parts {
			switch part {
			case "*":
				parts[i] = "{" + taken.reserveUnique(name+"-part") + "}"
			case "**":
				parts[i] = "*"
			}
		}
		pattern.WriteString(strings.Join(parts, "/"))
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

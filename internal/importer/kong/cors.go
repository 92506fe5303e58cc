package kong

import (
	"regexp"
	"slices"
	"strings"
)

var (
	plainOrigin = regexp.MustCompile(`^[A-Za-z0-9.:/-]+$`)
	// simpleOrigin matches an origin, after regular expressions for any subdomain have become *.
	simpleOrigin = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9-]*\??)://((?:\*\.)?[\w.-]+(?::\d+)?)(?:/[\w./-]*)?$`)
	anySubdomain = regexp.MustCompile(`://\(?\.[*+]\)?\\?\.`)
)

// convertCORS converts Kong's cors plugin to a step with the cors policy.
func convertCORS(p *plugin, result *conversion) {
	config := p.config
	origins := convertOrigins(p)
	credentials := config.boolean("credentials", false)
	if credentials && slices.Contains(origins, "*") {
		credentials = false
		p.converter.report(
			Omitted, config.line("credentials"),
			"%s: credentials for any origin would let every site act as your users; list the origins to allow cookies",
			p.label,
		)
	}

	corsOptions := options{{"origins", origins}}.
		withUnlessEmpty("methods", config.texts("methods")).
		withUnlessEmpty("headers", config.texts("headers")).
		withUnlessEmpty("expose_headers", config.texts("exposed_headers")).
		withUnlessEmpty("credentials", credentials)
	if age := config.number("max_age", 0); age > 0 {
		corsOptions.set("max_age", formatSeconds(age))
	}
	if origins != nil { // nil if no origin could be converted
		result.steps = []step{{policy: "cors", options: corsOptions}}
	}
}

// convertOrigins returns the origins of a cors plugin, and reports those that cannot be converted. A plugin that lists
// none allows all.
func convertOrigins(p *plugin) []string {
	configured := p.config.texts("origins")
	var origins []string
	for i, origin := range configured {
		converted := convertOrigin(origin)
		if converted == nil {
			p.converter.report(
				Omitted, p.config.line("origins"),
				"%s: origin %d is not allowed here; write it as https://example.com or https://*.example.com", p.label,
				i+1,
			)
		}
		origins = append(origins, converted...)
	}

	if configured == nil || slices.Contains(origins, "*") {
		return []string{"*"}
	}
	return origins
}

// convertOrigin converts one of Kong's origins, which may be a regular expression, to the equivalent origins of the
// cors policy. It returns nil if there are none.
func convertOrigin(origin string) []string {
	if !plainOrigin.MatchString(origin) {
		origin = strings.TrimSuffix(strings.TrimPrefix(origin, "^"), "$")
		if origin == "*" || origin == ".*" || origin == ".+" {
			return []string{"*"}
		}
		if strings.Contains(origin, "://*") { // in a regular expression, /* repeats the slash
			return nil
		}
		origin = anySubdomain.ReplaceAllString(origin, "://*.")
		origin = strings.NewReplacer(`\.`, ".", `\/`, "/", `\-`, "-").Replace(origin)
	}

	match := simpleOrigin.FindStringSubmatch(origin)
	if match == nil {
		return nil
	}

	scheme, host := match[1], match[2] // host includes the port
	switch {
	case scheme == "https?":
		return []string{"http://" + host, "https://" + host}
	case strings.HasSuffix(scheme, "?"): // some other regular expression
		return nil
	}
	return []string{scheme + "://" + host}
}

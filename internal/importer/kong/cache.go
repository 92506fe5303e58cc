package kong

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// cacheRuleHeader is the response header from which the "cache" policy learns what to store, in place of Cache-Control.
const cacheRuleHeader = "CDN-Cache-Control"

var mediaRange = regexp.MustCompile(`^(?:(?:\*|[\w.+-]+)/\*|[\w.+-]+/[\w.+-]+(?: ?; ?[\w-]+=[\w.-]+)*)$`)

// convertCache converts the plugin proxy-cache to the "cache" policy, followed by header directives that mark the
// responses which it may store. The result stores no response that Kong would not store, and none for longer.
func convertCache(p *plugin, result *conversion) {
	config := p.config
	types := config.texts("content_type")
	statuses := config.integers("response_code")
	if types == nil {
		types = []string{"text/plain", "application/json"}
	}
	if statuses == nil {
		statuses = []int{200, 301, 404}
	}

	if slices.ContainsFunc(types, func(media string) bool { return !mediaRange.MatchString(media) }) {
		p.converter.report(
			Omitted,
			config.line("content_type"),
			"%s: content_type has an unsupported entry; %s",
			p.label,
			nothingCached,
		)
		return
	}
	if config.omittedFields != nil { // an option that limits what is cached has no equivalent
		return
	}

	storeAction := fmt.Sprintf("%s max-age=%d", cacheRuleHeader, config.integer("cache_ttl", 300))
	if config.boolean("cache_control", false) {
		storeAction = "-" + cacheRuleHeader // remove the header, so that the upstream's Cache-Control decides
	}

	p.converter.report(
		Differs, p.startLine,
		"%s: requests with Authorization or a cookie and private responses are not cached, and %s is removed", p.label,
		cacheRuleHeader,
	)
	// The first step removes cacheRuleHeader from the response, after the cache has read it.
	result.steps = []step{
		caddyStep("header -" + cacheRuleHeader),
		{policy: "cache", options: options{}, when: "{header.Authorization} == '' && {header.Cookie} == ''"},
		caddyStep(cacheRules(storeAction, statuses, types)...),
	}
}

// cacheRules returns header directives that apply storeAction to the responses with one of the statuses and media
// types, unless they are private. They mark all other responses as not to be stored.
func cacheRules(storeAction string, statuses []int, types []string) []string {
	var wildcardTypes, exactTypes []string
	for _, media := range types {
		if strings.HasSuffix(media, "*") {
			wildcardTypes = append(wildcardTypes, strings.TrimPrefix(media, "*/")) // */* becomes *, and text/* stays
		} else {
			exactTypes = append(exactTypes, media)
		}
	}

	// By default, nothing is stored: ">" defers the directive until the response is written. Each further rule
	// overrides the earlier ones.
	const skipAction = cacheRuleHeader + " no-store"
	rules := []string{"header >" + skipAction}
	if wildcardTypes != nil {
		rules = append(rules,
			responseHeaderRule(storeAction, statuses, "Content-Type", wildcardTypes...),
			responseHeaderRule(skipAction, statuses, "Content-Type", "*;*"), // Kong also compares the parameters
		)
	}
	if exactTypes != nil {
		rules = append(rules, responseHeaderRule(storeAction, statuses, "Content-Type", exactTypes...))
	}
	rules = append(
		rules,
		responseHeaderRule(skipAction, statuses, "Cache-Control", "*private*", "*no-store*", "*no-cache*"),
	)

	slices.Reverse(rules) // deferred directives run from last to first
	return rules
}

// responseHeaderRule returns a header directive that applies action to the responses that have one of the statuses, and
// one of the values in a header.
func responseHeaderRule(action string, statuses []int, header string, values ...string) string {
	matchers := []string{"status " + strings.Trim(fmt.Sprint(statuses), "[]")}
	for _, value := range values {
		matchers = append(matchers, fmt.Sprintf("header %s %q", header, value))
	}
	return "header {\n  " + action + "\n  match {\n    " + strings.Join(matchers, "\n    ") + "\n  }\n}"
}

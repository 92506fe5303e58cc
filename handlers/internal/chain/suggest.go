package chain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// These map a policy, a directive for a caddy step, or a field of a route to its names in Kong, Traefik and nginx.
var (
	policySynonyms = map[string][]string{
		"basic-auth":  {"auth_basic"},
		"cache":       {"proxy-cache"},
		"concurrency": {"inFlightReq", "limit_conn"},
		"headers":     {"request-transformer", "response-transformer", "add_header", "proxy_set_header"},
		"ip":          {"ip-restriction", "ipAllowList", "ipWhiteList"},
		"key-auth":    {"api-key"},
		"llm":         {"ai-proxy"},
		"oidc":        {"openid-connect"},
		"rate-limit":  {"rate-limiting-advanced", "limit_req"},
		"redirect":    {"redirectRegex", "redirectScheme"},
		"validate":    {"request-validator"},
	}
	directiveSynonyms = map[string][]string{
		"encode":         {"compress", "gzip"},
		"forward_auth":   {"auth_request"},
		"request_body":   {"request-size-limiting", "client_max_body_size"},
		"request_header": {"correlation-id"},
		"respond":        {"request-termination"},
	}
	routeFieldSynonyms = map[string][]string{
		"rewrite":   {"replacePath", "replacePathRegex"},
		"service":   {"reverse_proxy", "proxy_pass"},
		"stripPath": {"stripPrefix", "handle_path"},
	}
)

// unknownPolicyHint returns the end of the error for a name that is not a policy.
func unknownPolicyHint(name string) string {
	if meant := findSynonym(policySynonyms, name); meant != "" {
		return "; did you mean " + meant + "?"
	}
	if directive := findSynonym(directiveSynonyms, name); directive != "" {
		return fmt.Sprintf(`; use Caddy's directive in a step, as in "caddy: %s …"`, directive)
	}
	if field := findSynonym(routeFieldSynonyms, name); field != "" {
		return "; set the route's field " + field + " instead"
	}
	return resource.SuggestionSuffix(name, "there are", policy.Names())
}

var withoutSeparators = strings.NewReplacer("-", "", "_", "")

// findSynonym returns the key that equals name or lists it, or "". basic-auth, basic_auth and basicAuth count as equal.
func findSynonym(synonyms map[string][]string, name string) string {
	name = withoutSeparators.Replace(name)
	matches := func(other string) bool { return strings.EqualFold(name, withoutSeparators.Replace(other)) }

	for ours, theirs := range synonyms {
		if matches(ours) || slices.ContainsFunc(theirs, matches) {
			return ours
		}
	}
	return ""
}

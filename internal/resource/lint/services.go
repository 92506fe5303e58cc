package lint

import (
	"encoding/json"
	"regexp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

var (
	urlSyntax = define("url-syntax",
		"The URL of a service or a mirror has a parameter, a wildcard or a second URL in it, which is sent literally.",
		"Make each URL its own item of `urls`. To change the path, use the route's `rewrite`.")
	fallbackWeights = define("fallback-weights",
		"The weights of a fallback selection policy do not match the upstreams, so some get no requests.",
		"List one weight for each URL, and do not combine weights with `discovery`.")
	passiveCheckOff = define("passive-check-off",
		"Passive health checks have limits, but remember no failures, so a failing upstream stays in use.",
		"Set `proxy.health_checks.passive.fail_duration`.")
)

// MissingService is about the steps of namespaces and services. For a route, a missing service is an error.
var MissingService = define("missing-service",
	"A step such as `mirror` or `llm` names a service that does not exist.",
	"Create the service, or correct its name.")

// GRPCWebWithoutHTTP2 is about the service behind the policy grpc-web.
var GRPCWebWithoutHTTP2 = define("grpc-web-without-http2",
	"A `grpc-web` step sends its calls to a service that uses HTTP/1.1, but gRPC servers need HTTP/2. For a step of a "+
		"namespace, one service with HTTP/2 is enough.",
	"Give the service `h2c://` or `https://` URLs, or set `http2Only`. If it has `proxy.transport.versions`, list "+
		"`h2c` there, or `2` with TLS.")

// These rules are about the addresses that requests reach.
var (
	NoInstances = define("no-instances",
		"A service had addresses, but after this change its list of instances is empty, so its requests get 503.",
		"Fill the list with `dgate-cli instance add` first, or correct its name.")
)

var (
	// joinedURLs matches the separator and the start of a second URL, in a string that was meant as a list.
	joinedURLs = regexp.MustCompile(`(?i)[,;\s](https?|h2c|wss?)://`)
	// patternInURL matches a parameter or wildcard in the path of a URL.
	patternInURL = regexp.MustCompile(`^[^?]*(\{[\w+-]+\}|/:[a-z]|/\*$)`)
)

// ServiceFindings returns the findings about a service by itself. They do not quote a URL, whose query may hold a
// credential.
func ServiceFindings(s *resource.Service) Findings {
	var f Findings
	for i, url := range s.URLs {
		field := itemPath("urls", i)
		f.addIf(patternInURL.MatchString(url), urlSyntax, field,
			"%s has a parameter or wildcard, which is sent literally; use the route's rewrite to change the path",
			field)
		f.addIf(joinedURLs.MatchString(url), urlSyntax, field,
			"%s is a single URL, not several; make each URL an element of the list", field)
	}
	f.checkProxy(s)
	return f.AttributedTo(s.Key())
}

// proxyOptions has the parts of a service's `proxy` that are checked.
type proxyOptions struct {
	Balancing struct {
		Policy selectionPolicy `json:"selection_policy"`
	} `json:"load_balancing"`
	Checks struct {
		Passive struct {
			Duration resource.Duration `json:"fail_duration"`
			Latency  resource.Duration `json:"unhealthy_latency"`
			Statuses []int             `json:"unhealthy_status"`
			MaxFails int               `json:"max_fails"`
		}
	} `json:"health_checks"`
}

type selectionPolicy struct {
	Policy, Field string
	Weights       []int
	Fallback      *selectionPolicy
}

// checkProxy warns about options of `proxy` that do not have their intended effect.
func (fs *Findings) checkProxy(s *resource.Service) {
	var proxy proxyOptions
	if json.Unmarshal(s.Proxy, &proxy) != nil {
		return
	}
	fs.checkSelectionPolicies(s, &proxy.Balancing.Policy)

	// Placeholders in the options cannot read the headers that Caddy drops.
	placeholders := policyinfo.ReadsOf(string(s.Proxy))
	dropped := droppedHeaderFindings(droppedHeader, "", placeholders.Headers...)
	*fs = append(*fs, dropped.UnderField("proxy", "proxy ")...)

	passive := proxy.Checks.Passive
	hasLimits := passive.Latency > 0 || len(passive.Statuses) > 0 || passive.MaxFails > 0
	fs.addIf(hasLimits && passive.Duration == 0, passiveCheckOff, "proxy.health_checks.passive",
		"proxy.health_checks.passive counts no failures; set fail_duration")
}

// checkSelectionPolicies checks the selection policy of a service, and its chain of fallbacks.
func (fs *Findings) checkSelectionPolicies(s *resource.Service, first *selectionPolicy) {
	field := "proxy.load_balancing.selection_policy"
	for policy := first; policy != nil; policy = policy.Fallback {
		if policy.Policy == "header" {
			// Caddy drops headers with an underscore or a dot in their names, so the policy would never see them.
			dropped := droppedHeaderFindings(droppedHeader, "field", policy.Field)
			*fs = append(*fs, dropped.UnderField(field, field+" ")...)
		}
		if policy != first && policy.Weights != nil { // validation checks those of the first policy
			mismatched := len(policy.Weights) != len(s.URLs) || s.Discovery != "" || s.Instances != ""
			fs.addIf(
				mismatched,
				fallbackWeights,
				field+".weights",
				"the weights of the fallback policy do not match the upstreams; list one for each URL, and do not use discovery",
			)
		}
		field += ".fallback"
	}
}

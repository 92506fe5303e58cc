package translate

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// authentikSnippet is the auth-snippet of authentik's manual. It asks for a header that externalauth.js sets anyway.
const authentikSnippet = "proxy_set_header X-Forwarded-Host $http_host;"

var (
	// needsExplicitIgnore matches the annotations that are ignored only by their full name, and not by their domain,
	// because they can keep clients out.
	needsExplicitIgnore = regexp.MustCompile(`/(auth-.*|.*snippets?|canary.*)$`)

	// olderGuard matches the names under the older prefix that can keep clients out. Other controllers use that prefix
	// too.
	olderGuard = regexp.MustCompile(
		`^(o?auth|limit-|waf|ssl-passthrough$|satisfy$)|snippet|modsecurity|owasp|-range$|rate-limit`,
	)

	// foreignGuard matches the annotations with which other controllers ask for a login, or for certain addresses.
	// ingress-nginx has never read them, but their author expects a guard.
	foreignGuard = regexp.MustCompile(
		`/(.*[-._])?(o?auth2?|basicauth|jwt|oidc|(allow|white|deny)-?list)([-._].*)?$` +
			`|^(traefik\.ingress\.kubernetes\.io/router\.middlewares|konghq\.com/plugins)$` +
			`|^(zalando\.org/skipper-filter|ingress\.pomerium\.io/.*)$`,
	)

	// guardOfHost matches the annotations with which ingress-nginx guards all Ingresses of a host. The other auth-tls
	// annotations only adjust that guard, and do nothing alone.
	guardOfHost = regexp.MustCompile(
		`^(nginx\.)?ingress\.kubernetes\.io/(auth-tls-secret|auth-tls-verify-client|server-snippet)$`,
	)

	// basicAuthNames are the annotations for basic authentication, which are enforced only under the prefix of
	// ingress-nginx.
	basicAuthNames = []string{"auth-type", "auth-secret", "auth-secret-type", "auth-realm"}
)

// nginxAnnotations is the result of reading the annotations of an Ingress in [NginxMode].
type nginxAnnotations struct {
	values  nginxValues
	refused []string // names that DGate does not implement
	invalid []string // messages about values
	unknown []string // names with the prefix of ingress-nginx that it has never read

	annotations map[string]string
	ignored     []string // names and domains that the user has declared safe to ignore
}

// readNginxAnnotations sorts the annotations of an Ingress into valid, invalid, refused and unknown ones. class is its
// IngressClass, which may name further annotations to ignore. An annotation of another domain is refused only if it is
// DGate's own, or looks like a guard (a setting that keeps clients out).
func readNginxAnnotations(ingress, class object.Object) *nginxAnnotations {
	r := &nginxAnnotations{values: nginxValues{}, annotations: ingress.GetAnnotations()}
	r.ignored = splitList(r.annotations[ignoreAnnotation] + "," + class.GetAnnotations()[ignoreAnnotation])

	// In sorted order, nginxPrefix comes after olderNginxPrefix, so its value wins if an annotation has both.
	for _, name := range slices.Sorted(maps.Keys(r.annotations)) {
		domain, shortName, _ := strings.Cut(name, "/")
		switch {
		case isHarmlessAnnotation(name), slices.Contains(r.ignored, name): // skipped
		case domain+"/" == nginxPrefix:
			r.readWithNginxPrefix(name, shortName)
		case domain+"/" == olderNginxPrefix:
			r.readWithOlderPrefix(name, shortName)
		case domain == object.Group, foreignGuard.MatchString(name):
			r.refuse(name)
		}
	}

	r.checkBasicAuth()
	return r
}

// readWithNginxPrefix reads an annotation with the prefix of ingress-nginx.
func (r *nginxAnnotations) readWithNginxPrefix(name, shortName string) {
	switch syntax := syntaxOf(shortName); {
	case syntax != nil:
		r.readValue(name, shortName, syntax)
	case shortName == "auth-snippet" && strings.TrimSpace(r.annotations[name]) == authentikSnippet: // ignored
	case slices.Contains(unimplementedAnnotations, shortName):
		r.readUnimplemented(name, shortName)
	case !listsAnnotation(r.ignored, name):
		r.unknown = append(r.unknown, name)
	}
}

// readUnimplemented refuses an annotation of ingress-nginx that DGate does not implement. As in
// [nginxAnnotations.readValue], an empty one is ignored, unless it can keep clients out.
func (r *nginxAnnotations) readUnimplemented(name, shortName string) {
	isEmpty := strings.TrimSpace(r.annotations[name]) == ""
	mayGuard := olderGuard.MatchString(shortName) || needsExplicitIgnore.MatchString(name)
	if !isEmpty || mayGuard {
		r.refuse(name)
	}
}

// readWithOlderPrefix reads an annotation with the prefix ingress.kubernetes.io/. By default, ingress-nginx ignores
// these, so Helm charts still carry values that would break their application if they took effect. But an annotation
// that keeps clients out is never dropped, because the flag --annotations-prefix may have selected that prefix.
func (r *nginxAnnotations) readWithOlderPrefix(name, shortName string) {
	syntax := syntaxOf(shortName)
	_, hasNewer := r.annotations[nginxPrefix+shortName]

	switch {
	case slices.Contains(basicAuthNames, shortName):
		if !hasNewer {
			r.refuse(name)
		}
	case syntax == nil:
		if olderGuard.MatchString(shortName) || foreignGuard.MatchString(name) {
			r.refuse(name)
		}
	case strings.HasPrefix(shortName, "auth-"), strings.HasSuffix(shortName, "-range"):
		r.readValue(name, shortName, syntax)
	}
}

// readValue stores the value of an annotation, or records that it is invalid.
func (r *nginxAnnotations) readValue(name, shortName string, syntax *valueSyntax) {
	value := strings.TrimSpace(r.annotations[name])
	if syntax.accepts(value) {
		r.values[shortName] = value
		return
	}

	// Helm charts often leave annotations empty, which is ignored. But an empty guard is more likely a template
	// variable without a value, so it is invalid.
	isGuard := shortName == "auth-url" || shortName == "auth-type" || strings.HasSuffix(shortName, "-range")
	if value == "" && !isGuard {
		return
	}

	r.invalid = append(r.invalid, "the annotation "+name+" must be "+syntax.description)
	if shortName == "rewrite-target" {
		r.values["use-regex"] = "true" // as literals, the paths would leave their requests to a wider rule
	}
}

// refuse records that an annotation is not implemented, unless the user has declared it safe to ignore.
func (r *nginxAnnotations) refuse(name string) {
	if needsExplicitIgnore.MatchString(name) || !listsAnnotation(r.ignored, name) {
		r.refused = append(r.refused, name)
	}
}

// checkBasicAuth rejects auth-type without auth-secret, and the reverse, unless an invalid value has already been
// reported.
func (r *nginxAnnotations) checkBasicAuth() {
	hasType := r.values["auth-type"] != ""
	hasSecret := r.values["auth-secret"] != ""
	if hasType != hasSecret && r.invalid == nil {
		r.invalid = append(r.invalid, "the annotations "+nginxPrefix+"auth-type and auth-secret need each other")
	}
}

// problem names all annotations that are refused or invalid. It is nil if there are none.
func (r *nginxAnnotations) problem() *problem {
	messages := slices.Clone(r.invalid)
	if refused := rejectAnnotations(r.refused); refused != nil {
		messages = append(messages, refused.message)
	}

	if messages == nil {
		return nil
	}
	return unsupportedf("%s", strings.Join(messages, "; "))
}

// refusedHostGuard returns a refused annotation with which ingress-nginx would guard all Ingresses of the host, or "".
func (r *nginxAnnotations) refusedHostGuard() string {
	for _, name := range r.refused {
		value := strings.TrimSpace(r.annotations[name])
		if guardOfHost.MatchString(name) && value != "" && value != "off" {
			return name
		}
	}
	return ""
}

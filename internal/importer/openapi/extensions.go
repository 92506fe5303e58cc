package openapi

import (
	"maps"
	"slices"
	"strings"
)

// closedByKongDirective is the first step of a route whose description has a guard for Kong.
const closedByKongDirective = `error "an x-kong extension was not imported" 501`

var (
	// kongLabels are the extensions of openapi2kong that do not affect requests.
	kongLabels = []string{"name", "tags"}
	// kongHarmless are the extensions that neither restrict access nor hide data.
	kongHarmless = []string{
		"upstream-defaults", "plugin-cors", "plugin-correlation-id", "plugin-proxy-cache", "plugin-prometheus",
		"plugin-statsd", "plugin-datadog", "plugin-opentelemetry", "plugin-zipkin", "plugin-file-log",
		"plugin-http-log",
		"plugin-tcp-log", "plugin-udp-log", "plugin-syslog",
	}
	// kongSettings are the harmless fields of the defaults for services and routes.
	kongSettings = []string{
		"retries", "connect_timeout", "read_timeout", "write_timeout", "preserve_host", "strip_path", "regex_priority",
		"request_buffering", "response_buffering", "tags",
	}
)

// reportKongExtensions warns about the x-kong extensions in some objects, which are for Kong's tool openapi2kong. It
// reports whether one may be a guard, that is, may restrict access.
func (r *reader) reportKongExtensions(objects ...node) (mayGuard bool) {
	const advice = "; convert the description with deck file openapi2kong, and import the result"
	for _, n := range objects {
		for _, key := range slices.Sorted(maps.Keys(n.object())) {
			name, ok := strings.CutPrefix(key, "x-kong-")
			if !ok || slices.Contains(kongLabels, name) {
				continue
			}

			extension := n.member(key)
			isDisabled := strings.HasPrefix(name, "plugin-") && extension.member("enabled").value == false
			if isDisabled {
				continue
			}
			if isHarmlessKongExtension(name, extension) {
				r.warnNotImported(extension.place, "is not converted"+advice)
				continue
			}
			r.warnNotImported(extension.place, "is not converted and may be a guard, so its routes respond 501"+advice)
			mayGuard = true
		}
	}
	return mayGuard
}

// isHarmlessKongExtension reports whether the extension x-kong-<name> is known not to restrict access or hide data.
func isHarmlessKongExtension(name string, extension node) bool {
	if slices.Contains(kongHarmless, name) {
		return true
	}
	for field := range extension.object() {
		if !slices.Contains(kongSettings, field) {
			return false
		}
	}
	return strings.HasSuffix(name, "-defaults")
}

// access is what a description says about the clients of an operation.
type access struct {
	admitsEveryone  bool // it admits everyone on purpose
	hasKongGuard    bool
	hasRequirements bool
}

// readAccess reads the security requirements of an operation. It also warns about the x-kong extensions of the
// operation, the root, its security schemes and the enclosing objects, such as its path item.
//
// A description without any requirements may just not document them. So the operation counts as open only if the user
// has passed --security.
func (r *reader) readAccess(op node, enclosing ...node) (a access) {
	root := node{value: r.files[""].root} // "" is the main file
	schemes := root.member("components").member("securitySchemes")
	requirements := op.member("security")
	if r.isSwagger {
		schemes = root.member("securityDefinitions")
	}
	if requirements.value == nil {
		requirements = root.member("security")
	}

	list, isList := requirements.value.([]any)
	declaredOpen := isList && len(list) == 0 // security: []
	a.admitsEveryone = declaredOpen || (requirements.value == nil && r.options.ImportSecurity)
	a.hasRequirements = len(list) > 0

	objects := append([]node{root, op}, enclosing...)
	for _, requirement := range requirements.items() {
		// An empty requirement, {}, makes authentication optional.
		a.admitsEveryone = a.admitsEveryone || (requirement.object() != nil && len(requirement.object()) == 0)
		for _, name := range slices.Sorted(maps.Keys(requirement.object())) {
			objects = append(objects, r.referenceChain(schemes.member(name))...) // each link may have extensions
		}
	}

	a.hasKongGuard = r.reportKongExtensions(objects...)
	a.admitsEveryone = a.admitsEveryone && !a.hasKongGuard
	return a
}

// referenceChain returns a security scheme, followed by the objects to which its $ref leads. A broken reference just
// ends the chain, because it is an error only if the security requirements are imported.
func (r *reader) referenceChain(scheme node) (chain []node) {
	for range maxReferences {
		chain = append(chain, scheme)
		ref := scheme.member("$ref").text()
		if ref == "" {
			break
		}
		var err error
		if scheme, _, err = r.resolveRef(scheme.file, ref); err != nil {
			break
		}
	}
	return chain
}

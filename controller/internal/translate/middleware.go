package translate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// confinedPolicies can reach other resources only through the options that [middleware.bindOptions] checks. All other
// steps need the trust of the Gateway's owner: modules read every secret of the Gateway, mirror sends to any address,
// and nothing is known about plugins, or about the directives that a caddy step may use.
var confinedPolicies = []string{
	"auth", "basic-auth", "cache", "concurrency", "cors", "grpc-web", "headers", "ip", "jwt", "key-auth", "llm",
	"oidc", "rate-limit", "redirect", "validate",
}

// stepSettings are the members that a step can have beside its policy or module.
var stepSettings = []string{"when", "guard", "public", "origin", "servesRefused", "options"}

// invalidMiddleware is the reason of the condition ResolvedRefs for a fault in a Middleware, or in its modules or
// secrets.
const invalidMiddleware = "InvalidMiddleware"

// offlineSecret stands in for the value of each secret if the translation reads no Secrets. It is long enough for
// every policy.
const offlineSecret = "this-stand-in-is-not-the-value-of-the-secret-and-must-never-be-deployed"

// middleware is a Middleware, bound to one Gateway. The routes of all Kubernetes namespaces share the Gateway's DGate
// namespace, so each name in a step is replaced by one that begins with the Middleware's own namespace.
type middleware struct {
	gateway         *gateway
	ref             object.Ref
	steps           []fields
	neededResources []*Resource
	edition         int // selects a set of defaults for its modules; 0 if not set
	// sources has the code of its modules by their names. An entry of lastValidSources replaces the ConfigMap's code.
	sources, lastValidSources map[string]string
	// revision changes with the modules and secrets. See [revisionTags].
	revision string
	invalid  *problem
}

// revisionTags returns a tag that changes with what a resource depends on. DGate then validates the resource again, so
// that an error is reported for the rule that it concerns.
func revisionTags(revision string) []string {
	if revision == "" {
		return nil
	}
	return []string{"revision:" + digestOf(revision).shortHex()}
}

func (t *translation) findMiddleware(
	namespace string, group gatewayv1.Group, kind gatewayv1.Kind, name string,
) (*object.Middleware, *problem) {
	if group != object.Group || kind != "Middleware" {
		return nil, problemf("InvalidKind", "%s must be a Middleware of the group %s", name, object.Group)
	}
	ref := object.Ref{Kind: "Middleware", Namespace: namespace, Name: name}
	if o := getObject[*object.Middleware](t, ref); o != nil {
		return o, nil
	}
	return nil, problemf("MiddlewareNotFound", "%s does not exist", ref)
}

// boundMiddleware returns a Middleware bound to this Gateway. It binds each only once.
func (g *gateway) boundMiddleware(o *object.Middleware) *middleware {
	ref := object.RefOf("Middleware", o)
	if g.middlewares[ref] == nil {
		g.middlewares[ref] = g.bindMiddleware(o, nil)
	}
	return g.middlewares[ref]
}

// bindMiddleware decodes the steps of a Middleware, and replaces the names in them with those of DGate resources. If
// there are problems, one is in the result's invalid field. lastValidSources has module sources to use instead of the
// current ones, and may be nil.
func (g *gateway) bindMiddleware(o *object.Middleware, lastValidSources map[string]string) *middleware {
	ref := object.RefOf("Middleware", o)
	m := &middleware{
		gateway:          g,
		ref:              ref,
		edition:          o.Spec.Edition,
		sources:          map[string]string{},
		lastValidSources: lastValidSources,
	}
	if !slices.Contains([]int{0, 2026, 2027}, m.edition) { // 0 means not set
		m.invalid = unsupportedf("edition must be 2027, or 2026 for the older behavior")
	}

	decoder := json.NewDecoder(bytes.NewReader(o.Spec.Use))
	decoder.UseNumber()
	if o.Spec.Use != nil && decoder.Decode(&m.steps) != nil {
		m.invalid = unsupportedf("use must be a list of steps, such as [{key-auth: {}}]")
	}

	for i, step := range m.steps {
		m.invalid = cmp.Or(m.invalid, m.bindStep(step).withPlace(fmt.Sprintf("use[%d]", i)))
	}
	m.invalid = m.invalid.withPlace(ref.String())
	return m
}

// bindStep checks that the Middleware's namespace may use a step. It then binds the step, that is, replaces its
// references to Kubernetes objects in place with the names of DGate resources. It returns the first problem, or nil.
func (m *middleware) bindStep(step fields) *problem {
	policyNames := slices.DeleteFunc(slices.Sorted(maps.Keys(step)), func(name string) bool {
		return slices.Contains(stepSettings, name)
	})
	if len(policyNames) != 1 {
		// The message has a hint because kubectl removes a member without a value, such as a bare "key-auth:".
		return unsupportedf(
			"a step must name one policy or module, not %d; without options, write key-auth: {}",
			len(policyNames),
		)
	}

	policy := policyNames[0]
	if !slices.Contains(confinedPolicies, policy) && !m.gateway.trustsNamespace(m.ref.Namespace) {
		return unsupportedf(
			"%s needs %s in gateway.trustedNamespaces of the Gateway's Middleware; other namespaces can use %s",
			policy, m.ref.Namespace, strings.Join(confinedPolicies, ", "),
		)
	}

	options, _ := step[policy].(fields)
	switch policy {
	case "module":
		return m.bindModule(step)
	case "authenticate":
		return m.bindModule(options).withPlace(policy)
	case "websocket":
		if options["module"] != nil {
			return m.bindModule(options).withPlace(policy)
		}
	case "rate-limit":
		m.nameCounters(options, step["when"])
	}
	return m.bindOptions(options).withPlace(policy)
}

// bindOptions binds the options by which DGate's policies refer to other resources. It returns a problem, or nil.
func (m *middleware) bindOptions(options fields) *problem {
	var invalidAlternative *problem
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if invalid := checkStepOption(name, options[name]); invalid != nil {
			return invalid
		}
		if name == "any" {
			invalidAlternative = m.bindAlternatives(options[name])
		}
	}
	invalidSecret := m.bindSecret(options, "secret")
	invalidCookieSecret := m.bindSecret(options, "cookie_secret")
	return cmp.Or(invalidAlternative, invalidSecret, invalidCookieSecret)
}

// checkStepOption rejects an option that could refer to a resource without being bound.
func checkStepOption(name string, value any) *problem {
	// Go's JSON decoder folds case, so another spelling could carry a reference that is not bound here.
	isNonASCII := func(r rune) bool { return r >= utf8.RuneSelf }
	if strings.ContainsFunc(name, isNonASCII) || isMiscasedBoundOption(name) {
		return unsupportedf("write the option %s in lower-case ASCII", name)
	}
	if name == "service" || (name == "models" && namesService(value)) {
		return unsupportedf("%s: a step cannot name a service; use backendRefs or a RequestMirror filter", name)
	}
	return nil
}

// bindAlternatives binds all steps in the option "any" of the policy auth. It returns the first problem, or nil.
func (m *middleware) bindAlternatives(value any) *problem {
	var first *problem
	methods, _ := value.([]any)
	for i, method := range methods {
		step, _ := method.(fields)
		invalid := m.bindStep(step).withPlace(fmt.Sprintf("any[%d]", i))
		first = cmp.Or(first, invalid)
	}
	return first
}

// isMiscasedBoundOption reports whether Go's JSON decoder, which ignores case, would take an option for one that must
// be bound.
func isMiscasedBoundOption(name string) bool {
	lower := strings.ToLower(name)
	bound := []string{"secret", "cookie_secret", "service", "models", "any", "name"}
	return name != lower && slices.Contains(bound, lower)
}

// namesService reports whether the option models of llm has an entry with a service.
func namesService(models any) bool {
	var entries map[string][]struct{ Service string }
	_ = json.Unmarshal(encode(models), &entries) // DGate rejects other shapes
	for _, list := range entries {
		if slices.ContainsFunc(list, func(entry struct{ Service string }) bool { return entry.Service != "" }) {
			return true
		}
	}
	return false
}

// nameCounters sets the option "name" of a rate limit, so that its counters belong to its Middleware. Without a name,
// they would belong to a DGate route, of which a rule can have several, and which is replaced when its match changes.
func (m *middleware) nameCounters(options fields, when any) {
	if options == nil {
		return
	}
	name := m.ref.Namespace + "." + m.ref.Name + "-" + digestOf(fmt.Sprint(options["by"]), fmt.Sprint(when)).shortHex()
	if givenName, ok := options["name"]; ok {
		name = fmt.Sprint(m.ref.Namespace, "_", givenName)
	}
	options["name"] = name
}

// parseKeyReference parses a value such as app/main.ts, which names a key of a ConfigMap or Secret in the Middleware's
// namespace. It also returns the name for the DGate resource, <namespace>_<name>_<key>, which is unambiguous because
// only keys can have underscores.
func (m *middleware) parseKeyReference(
	kind string, value any,
) (ref object.Ref, key, resourceName string, invalid *problem) {
	written, _ := value.(string)
	parts := strings.Split(written, "/")
	if len(parts) != 2 {
		// The value is not repeated, because it may be the secret itself.
		return ref, "", "", unsupportedf("write <name>/<key>, for a %s in the namespace %s", kind, m.ref.Namespace)
	}
	ref = object.Ref{Kind: kind, Namespace: m.ref.Namespace, Name: parts[0]}
	return ref, parts[1], ref.Namespace + "_" + ref.Name + "_" + parts[1], nil
}

// originalEdition is the edition of the controller's own modules, and of a Middleware that names none.
const originalEdition = 2026

// bindModule replaces the "module" member of a step, or of the options of a policy that runs one, with the name of a
// DGate module that has the code from a ConfigMap. It also binds the secret in the "options" member.
func (m *middleware) bindModule(stepOrOptions fields) *problem {
	ref, key, moduleName, invalid := m.parseKeyReference("ConfigMap", stepOrOptions["module"])
	if invalid != nil {
		return invalid.withPlace("module")
	}

	configMap := getObject[*corev1.ConfigMap](m.gateway.translation, ref)
	if configMap == nil || configMap.Data[key] == "" {
		return unsupportedf("module: there is no %s with the key %s", ref, key)
	}

	source := cmp.Or(m.lastValidSources[moduleName], configMap.Data[key])
	m.sources[moduleName] = source
	body := fields{"payload": []byte(source), "edition": cmp.Or(m.edition, originalEdition)}
	// Other Middlewares may use the same key with another edition or source, so each variant gets a prefix. A prefix
	// ends in a dot, which no namespace has in its name.
	if m.edition != 0 {
		moduleName = fmt.Sprint(m.edition, ".", moduleName)
	}
	if source != configMap.Data[key] {
		moduleName = "last-valid." + moduleName
	}

	if strings.HasSuffix(key, ".js") || strings.HasSuffix(key, ".mjs") {
		body["moduleType"] = "javascript"
	}

	module := m.gateway.buildResource("module", moduleName, ref, body)
	stepOrOptions["module"] = module.Name
	m.neededResources = append(m.neededResources, module)
	m.revision += module.Digest.shortHex()
	options, _ := stepOrOptions["options"].(fields)
	return m.bindSecret(options, "secret").withPlace("options")
}

// bindSecret replaces an option, if it is set, with the name of a DGate secret that has its value.
func (m *middleware) bindSecret(options fields, option string) *problem {
	if options[option] == nil {
		return nil
	}

	ref, key, secretName, invalid := m.parseKeyReference("Secret", options[option])
	if invalid != nil {
		return invalid.withPlace(option)
	}

	value := offlineSecret
	if !m.gateway.WithoutSecrets {
		secret := getObject[*corev1.Secret](m.gateway.translation, ref)
		if secret == nil || len(secret.Data[key]) == 0 {
			return unsupportedf("%s: there is no %s with the key %s", option, ref, key)
		}
		value = string(secret.Data[key])
		if !utf8.ValidString(value) {
			return unsupportedf("%s: the key %s of %s must be UTF-8 text", option, key, ref)
		}
		// The revision is published in a tag, so a hash of the value would let readers of the tag test guesses.
		m.revision += secret.ResourceVersion
	}

	secret := m.gateway.buildResource("secret", secretName, ref, fields{"data": value})
	options[option] = secret.Name
	m.neededResources = append(m.neededResources, secret)
	return nil
}

package resource

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/memoize"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Limits of the lists `use`.
const (
	// MaxSteps is how many policies one resource may use.
	MaxSteps = 32
	// MaxUseSize bounds such a list, in bytes of its JSON.
	MaxUseSize = 64 << 10
)

// Step is one element of a list `use`: a policy, or a module whose hooks run.
type Step struct {
	// Policy is the name of the policy; empty for a module.
	Policy string
	// Module is the name of the module; empty for a policy.
	Module string
	// Options are a JSON object, or a single value for a policy that has only one option.
	Options json.RawMessage
	// When is the condition that a request must meet, or empty.
	When string

	// Guard declares that a module, a caddy step or a plugin admits only the clients that may use the route.
	Guard bool
	// NeverGuards declares, with guard: never, that a module or a caddy step has no part in who may use the route.
	NeverGuards bool
	// Public declares that the step may serve clients whom the later guards have not accepted.
	Public bool
	// Origin makes the route's service the origin of a Worker, a module in the style of Cloudflare Workers. See
	// [Route.FinalModuleStep].
	Origin bool
	// ServesRefused lets the hooks of a module send requests, and respond with any status, after a guard has refused
	// the request.
	ServesRefused bool

	derived *derivedFromStep // nil unless the step comes from [PolicyHolder.Steps]
}

// derivedFromStep holds what is computed once for a step, however many routes inherit it.
type derivedFromStep struct {
	options string
	digest  [sha256.Size]byte
}

// derive returns the cached values of the step, or computes them if it has none.
func (s Step) derive() *derivedFromStep {
	if s.derived != nil {
		return s.derived
	}

	text := fmt.Appendf(nil, "%q %q %q %t %s", s.Policy, s.Module, s.When, s.Guard, s.Options)
	if s.Public {
		text = append(text, " public"...)
	}
	if s.NeverGuards {
		text = append(text, " never"...)
	}
	if s.ServesRefused {
		text = append(text, " servesRefused"...)
	}
	return &derivedFromStep{options: string(s.Options), digest: sha256.Sum256(text)}
}

// OptionsText returns the options as a string that the copies of the step share.
func (s Step) OptionsText() string { return s.derive().options }

// Digest returns a hash that is equal for equal steps.
func (s Step) Digest() [sha256.Size]byte { return s.derive().digest }

// Traits classifies the step. It decodes the options, so keep the result.
func (s Step) Traits() policyinfo.Traits {
	return policyinfo.TraitsOf(s.Policy, s.Options).WithDeclaredGuard(s.Guard)
}

// MayVerifyKey reports whether the step may identify a consumer by an API key.
func (s Step) MayVerifyKey() bool { return s.Policy == "key-auth" || s.Policy == "auth" }

// PolicyHolder is a resource with a list `use`.
type PolicyHolder interface {
	Object
	// Steps returns the steps of the resource in order. The resource must be valid.
	Steps() []Step
}

// SecretUse is an option of a policy, or a field of a service, that names a secret.
type SecretUse struct {
	Field  string // the path of the option
	Step   Step
	Secret Key
	// DescribeValueProblem is nil for a policy. It says what is wrong with a value, after "the secret …", or returns
	// "".
	DescribeValueProblem func(value string) string
	// AcceptsAnyValue is true if the policy's requirements for secrets do not apply to this one.
	AcceptsAnyValue bool
}

// SecretUses lists the secrets that a resource and its policies need. That includes the policies that are listed as
// alternatives in an option `any`, as the policy auth has.
func SecretUses(holder PolicyHolder) []SecretUse {
	// If the holder is a namespace, its key has only a name.
	namespace := cmp.Or(holder.Key().Namespace, holder.Key().Name)
	var uses []SecretUse
	add := func(at string, step Step, options secretOptions) {
		use := func(option, secret string) SecretUse {
			key := Key{Kind: "secret", Namespace: namespace, Name: secret}
			return SecretUse{Field: at + "." + step.Policy + "." + option, Step: step, Secret: key}
		}
		isOIDC := step.Policy == "oidc"

		if options.Secret != "" {
			secret := use("secret", options.Secret)
			secret.AcceptsAnyValue = isOIDC // the provider chooses a client secret
			uses = append(uses, secret)
		}
		if isOIDC && options.CookieSecret != "" {
			uses = append(uses, use("cookie_secret", options.CookieSecret))
		}
	}

	for at, step := range ListedSteps(holder) {
		options := secretOptionsOf(step)
		add(at, step, options)
		for i, alternative := range stepsOf(options.Any) { // an alternative has none of its own
			add(indexPath(at+"."+step.Policy+".any", i), alternative, secretOptionsOf(alternative))
		}
	}
	if s, ok := holder.(*Service); ok {
		uses = append(uses, s.secretUses()...)
	}
	return uses
}

// secretOptions are the options through which a policy can name secrets.
type secretOptions struct {
	Secret       string          `json:"secret"`
	CookieSecret string          `json:"cookie_secret"`
	Any          json.RawMessage `json:"any"`
}

// secretOptionsOf returns the zero value for a module or invalid options.
func secretOptionsOf(step Step) (options secretOptions) {
	if step.Policy == "" || len(step.Options) <= len("{}") || json.Unmarshal(step.Options, &options) != nil {
		return secretOptions{}
	}
	return options
}

// ServiceReferences lists the services that the policies of a resource name in an option `service`, or in the lists of
// an option `models`.
func ServiceReferences(holder PolicyHolder) (refs []Reference) {
	for at, step := range ListedSteps(holder) {
		if step.Policy == "" || !bytes.Contains(step.Options, []byte(`"service"`)) { // a quick test before decoding
			continue
		}

		var options struct {
			Service string                                `json:"service"`
			Models  map[string][]struct{ Service string } `json:"models"`
		}
		_ = json.Unmarshal(step.Options, &options) // a member of another type is no reference

		add := func(field, name string) {
			if name != "" {
				// If the holder is a namespace, its key has only a name.
				namespace := cmp.Or(holder.Key().Namespace, holder.Key().Name)
				target := Key{Kind: "service", Namespace: namespace, Name: name}
				refs = append(refs, Reference{Field: at + "." + step.Policy + "." + field, Target: target})
			}
		}

		add("service", options.Service)
		for _, model := range slices.Sorted(maps.Keys(options.Models)) {
			for n, entry := range options.Models[model] {
				add(indexPath("models."+model, n)+".service", entry.Service)
			}
		}
	}
	return refs
}

// Steps implements [PolicyHolder].
func (n *Namespace) Steps() []Step { return stepsOf(n.Use) }

// Steps implements [PolicyHolder].
func (s *Service) Steps() []Step { return stepsOf(s.Use) }

// Steps implements [PolicyHolder]. It leaves out a step with origin: true, which runs after those of the service.
func (r *Route) Steps() []Step {
	return slices.DeleteFunc(stepsOf(r.Use), func(s Step) bool { return s.Origin })
}

// stepsOf returns the steps of a valid list `use`. The caller may modify the slice.
func stepsOf(use json.RawMessage) []Step {
	if use == nil {
		return nil
	}
	return slices.Clone(parsedUses.Get(use, func() []Step {
		steps, _ := parseSteps("use", use)
		for i, step := range steps {
			steps[i].derived = step.derive()
		}
		return steps
	}))
}

// These caches exist because many routes have the same list, and each check of a change reads it again.
//
//nolint:gochecknoglobals // caches of pure functions
var (
	parsedUses    memoize.Table[[]Step]
	canonicalUses memoize.Table[bool]
)

// normalizeSteps brings a list `use` into canonical form, and validates it as far as that is possible without the
// policies. An empty list is the same as none. route is nil for the list of a service or a namespace.
func normalizeSteps(use *json.RawMessage, route *Route) []error {
	if errs := normalizeUseCached(use); errs != nil {
		return errs
	}
	return checkOrigin(*use, route)
}

// normalizeUseCached is [normalizeUse], but does nothing for a list that is already known to be valid and canonical.
func normalizeUseCached(use *json.RawMessage) (errs []error) {
	given := *use
	ranNow := false
	// The function runs only if the list is not in the cache yet.
	isCanonical := canonicalUses.Get(given, func() bool {
		errs = normalizeUse(use)
		ranNow = true
		return errs == nil && len(given) > 0 && bytes.Equal(*use, given)
	})
	if isCanonical || ranNow {
		return errs
	}

	// The cache knows that the list is invalid or not canonical, but has neither the errors nor the result.
	return normalizeUse(use)
}

// normalizeUse validates a list `use`, and brings it into canonical form.
func normalizeUse(use *json.RawMessage) []error {
	if errs := normalizeOptionalJSON("use", use, MaxUseSize); errs != nil || *use == nil {
		return errs
	}
	steps, errs := parseSteps("use", *use)
	if len(steps)+len(errs) == 0 {
		*use = nil
	}
	return errs
}

// parseSteps parses the list of steps at a path.
func parseSteps(at string, use json.RawMessage) (steps []Step, errs []error) {
	var list []json.RawMessage
	if json.Unmarshal(use, &list) != nil {
		return nil, errorListAt(
			at,
			`must be a list of policies, such as [{"cors": {"origins": ["https://example.com"]}}]`,
		)
	}
	if len(list) > MaxSteps {
		return nil, errorListAt(at, "must not be more than %d", MaxSteps)
	}

	for i, data := range list {
		step, stepErrs := parseStep(indexPath(at, i), data)
		steps = append(steps, step)
		errs = append(errs, stepErrs...)
	}
	return steps, errs
}

// parseStep parses one step, whose path in errors is at. Besides the members that any step may have, it must be a
// module with its own members, or exactly one policy.
func parseStep(at string, data json.RawMessage) (step Step, errs []error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(data, &members) != nil || members == nil {
		return step, notAStep(at, data)
	}

	if errs := step.takeCommonMembers(at, members); errs != nil {
		return step, errs
	}

	if module, ok := members["module"]; ok {
		errs = step.readModule(at, module, members)
	} else {
		errs = step.readPolicy(at, members)
	}
	return step, errs
}

// notAStep returns the error for a step that is not an object. A bare name, as in "- key-auth", becomes the example.
func notAStep(at string, data json.RawMessage) []error {
	var name string
	if json.Unmarshal(data, &name) != nil || checkName(at, name) != nil {
		return errorListAt(at, `must be an object that names a policy, such as {"cors": {}}`)
	}
	return errorListAt(
		at,
		`must be an object that names a policy: write "- %s: {}" in YAML, or {%[1]q: {}} in JSON; `+
			`for a module, write "- module: %[1]s"`,
		name,
	)
}

// takeCommonMembers reads the members that any step may have (when, guard and public), and deletes them from members.
func (step *Step) takeCommonMembers(at string, members map[string]json.RawMessage) []error {
	if when, ok := members["when"]; ok {
		if json.Unmarshal(when, &step.When) != nil || step.When == "" {
			return errorListAt(at+".when", "must be an expression, such as method('POST')")
		}
		delete(members, "when")
	}

	// If guard or public is the only member left, it is instead the name of a plugin's policy.
	if guard, ok := members["guard"]; ok && len(members) > 1 {
		allowsNever := members["module"] != nil || members["caddy"] != nil
		if errs := step.readGuard(at+".guard", guard, allowsNever); errs != nil {
			return errs
		}
		delete(members, "guard")
	}

	if public, ok := members["public"]; ok && len(members) > 1 {
		if json.Unmarshal(public, &step.Public) != nil {
			return errorListAt(at+".public", "must be true or false")
		}
		delete(members, "public")
	}
	return nil
}

// readPolicy reads a step such as {"cors": {}} into step. members are those that [Step.takeCommonMembers] has left.
func (step *Step) readPolicy(at string, members map[string]json.RawMessage) (errs []error) {
	if _, ok := members["servesRefused"]; ok && len(members) > 1 {
		return errorListAt(at+".servesRefused", "is only for a module: set it on the step that has the errorHandler")
	}

	names := sortedKeys(members)
	if len(names) != 1 {
		found := "none"
		if len(names) > 1 {
			found = strings.Join(names, " and ")
		}
		return errorListAt(
			at,
			"must name one policy, not %s; use one list item per policy, and indent its options below its name",
			found,
		)
	}

	step.Policy = names[0]
	options := members[step.Policy]
	// Options that are not an object are left to the policy to validate.
	if options[0] != '{' && string(options) != "null" {
		step.Options = options
		return nil
	}
	step.Options, errs = stepOptions(at+memberSelector(step.Policy), options)
	return errs
}

// readGuard reads the value of guard. false is the default, and so declares nothing.
func (step *Step) readGuard(at string, value json.RawMessage, allowsNever bool) []error {
	step.NeverGuards = string(value) == `"never"`
	switch {
	case step.NeverGuards && !allowsNever:
		return errorListAt(at, "can be never only for a module or a caddy step")
	case !step.NeverGuards && json.Unmarshal(value, &step.Guard) != nil:
		return errorListAt(at, "must be true or false, or never for a module or a caddy step")
	}
	return nil
}

// readModule reads a step such as {"module": "audit", "options": {}} into step. members are those that
// [Step.takeCommonMembers] has left, and module is the value of the member of that name.
func (step *Step) readModule(at string, module json.RawMessage, members map[string]json.RawMessage) (errs []error) {
	if json.Unmarshal(module, &step.Module) != nil {
		return errorListAt(at+".module", "must be the name of a module")
	}
	if err := checkName(at+".module", step.Module); err != nil {
		errs = append(errs, err)
	}

	if origin, ok := members["origin"]; ok {
		if json.Unmarshal(origin, &step.Origin) != nil {
			errs = append(errs, errorListAt(at+".origin", "must be true or false")...)
		}
	}
	if serves, ok := members["servesRefused"]; ok {
		if json.Unmarshal(serves, &step.ServesRefused) != nil {
			errs = append(errs, errorListAt(at+".servesRefused", "must be true or false")...)
		}
	}

	for _, name := range sortedKeys(members) {
		if !slices.Contains([]string{"module", "options", "origin", "servesRefused"}, name) {
			errs = append(errs, errorListAt(
				at+memberSelector(name),
				"cannot be combined with module; only options, when, guard, public, origin and servesRefused can",
			)...)
		}
	}

	options, optionErrs := stepOptions(at+".options", members["options"])
	step.Options = options
	return append(errs, optionErrs...)
}

// stepOptions checks that the options of a step are an object. Missing or null options, as after "- cors:" in YAML,
// become an empty object.
func stepOptions(at string, data json.RawMessage) (json.RawMessage, []error) {
	if len(data) == 0 || string(data) == "null" {
		return json.RawMessage("{}"), nil
	}
	if !bytes.HasPrefix(data, []byte("{")) {
		return nil, errorListAt(at, "must be an object with options")
	}
	return data, nil
}

var (
	_ PolicyHolder = (*Namespace)(nil)
	_ PolicyHolder = (*Service)(nil)
	_ PolicyHolder = (*Route)(nil)
)

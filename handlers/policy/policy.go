// Package policy is the contract between the gateway and its policies. A policy is a Caddy middleware handler
// and one call of [Register]; namespaces, routes and services can then list it in `use`.
//
// A policy rejects a request by returning [caddyhttp.Error]. The error is logged as the reason; the client gets the
// status.
//
//   - policy.go registers policies, and traits.go has what they declare about themselves.
//   - env.go provides secrets, API keys, connections, rate limits and shared values.
//   - request.go reads and sets the user, metrics and log fields of a request, and reject.go words its rejection.
//   - usage.go charges the tokens of LLM requests, and decides who pays for them: the consumer, or else the user.
//   - failover.go retries a request with another service.
//   - values.go has types for options, and site.go logs the warnings about a site's directive.
//
// The built-in policies are in the packages below this one.
package policy

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/internal/lib/memoize"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Handler is a policy with its options: a pointer to a struct into which they are decoded from JSON. Steps with equal
// options share a handler, also across namespaces.
//
// It may implement [caddy.Provisioner], [caddy.Validator], [caddy.CleanerUpper], [TraitsAdjuster], [Linter],
// [SecretChecker], [Cacher], [Throttler], [ErrorWriter] and [Receiver]. Provision also runs to check a change before it
// is stored, so it must not connect anywhere. Cleanup runs after the last request, or when provisioning has failed.
type Handler = caddyhttp.MiddlewareHandler

// Spec describes a policy.
type Spec struct {
	// Name is the policy's name in `use`, such as "rate-limit".
	Name string
	// Help says what the policy does. Options are documented by the struct tags `help` and `default`; `required:"true"`
	// rejects a step without the option.
	Help string
	// Example is a step in YAML, such as "rate-limit: { limit: 100, window: 1m }".
	Example string
	// New returns a handler with its default options. It is also called with an empty Env, to inspect the handler.
	New func(*Env) Handler
	// Traits tell the gateway how to treat the policy.
	Traits Traits
	// Counters are the metrics that the policy increments with [Count].
	Counters []Counter
}

// Counter is the Prometheus counter dgate_<Name>, with the labels namespace, route and Label.
type Counter = policyinfo.Counter

// OptionError returns an error for Provision or Validate to return unwrapped. The message continues a sentence that
// begins with the option's name, as in "must be positive". The console shows it at the option's field.
func OptionError(option, format string, args ...any) error {
	return resource.Invalid(option, "", format, args...)
}

// TraitsAdjuster is a handler whose traits depend on its options. AdjustTraits is called before Provision, and its
// result must not depend on the [Env], which may be empty.
type TraitsAdjuster interface {
	AdjustTraits(*Traits)
}

// Linter is a handler that warns about options that are valid but probably wrong. Lint is called without
// Provision. Each warning continues a sentence that begins with the policy's name, and has the rule plugin-NAME.
type Linter interface {
	Lint(LintContext) []string
}

// LintContext describes where a step is used.
type LintContext struct {
	// Routed reports whether a route of the namespace matches a path. It is nil unless a route is being checked.
	Routed func(path string) bool
}

// SecretChecker is a handler with requirements for the secret that its option `secret` names.
type SecretChecker interface {
	// SecretNeeds completes "the secret must have …", or returns "" for a usable value. It must not reveal the value.
	SecretNeeds(value string) string
}

// Cacher is a handler that serves stored responses.
type Cacher interface {
	// Bypassed returns the handler to run in its place when a later step is not [Traits.CacheSafe].
	Bypassed() Handler
}

// Throttler is a handler that rejects requests for a while. When an earlier rate limit rejects a request, its
// Retry-After covers the waits of the throttlers that follow it.
type Throttler interface {
	// RetryAfter returns how long a request would have to wait, or 0. It must not count the request.
	RetryAfter(r *http.Request) time.Duration
}

// Receiver is a handler that gets what any policy on another node passes to [Env.Broadcast].
type Receiver interface {
	// Receive is called with nil if messages were missed.
	Receive(message []byte)
}

var (
	registry           = map[string]Spec{}
	namesByHandlerType = map[reflect.Type]string{}
)

var (
	validName   = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
	validMetric = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)
)

// Register adds a policy. Call it from an init function. It panics if the spec is invalid or its name is taken.
func Register(spec Spec) {
	_, taken := registry[spec.Name]
	isStepKey := slices.Contains([]string{"when", "module", "options"}, spec.Name) // reserved in the syntax of a step
	if taken || isStepKey {
		panic(fmt.Sprintf("policy name %q is taken", spec.Name))
	}

	if !validName.MatchString(spec.Name) || spec.New == nil {
		panic(fmt.Sprintf("policy %q needs New, and a name of lowercase letters, digits and hyphens", spec.Name))
	}
	sample := spec.New(new(Env))
	if t := reflect.TypeOf(sample); t == nil || t.Kind() != reflect.Pointer || t.Elem().Kind() != reflect.Struct {
		panic(fmt.Sprintf("policy %q: New must return a pointer to a struct, not %T", spec.Name, sample))
	}

	for _, c := range spec.Counters {
		if !isValidCounter(c) {
			panic(fmt.Sprintf(
				"policy %q: counter %q needs a name and its own label, of lowercase letters, digits and underscores",
				spec.Name,
				c.Name,
			))
		}
	}

	registry[spec.Name] = spec
	namesByHandlerType[reflect.TypeOf(sample)] = spec.Name
	policyinfo.Register(policyinfo.Entry{
		Policy:   spec.describe(sample),
		Counters: spec.Counters,
		Traits:   spec.memoizedTraits(),
	})
}

// isValidCounter reports whether c has a valid name, and a valid label that the gateway does not add itself.
func isValidCounter(c Counter) bool {
	reserved := c.Label == "namespace" || c.Label == "route"
	return validMetric.MatchString(c.Name) && validMetric.MatchString(c.Label) && !reserved
}

// describe returns the documentation of the policy. sample is a result of s.New.
func (s Spec) describe(sample Handler) policyinfo.Policy {
	info := policyinfo.Policy{Name: s.Name, Help: s.Help, Example: s.Example, Options: options.Describe(sample)}
	_, decodesItself := sample.(json.Unmarshaler)
	info.TakesString = decodesItself && len(info.Options) == 0 // a step has a string in place of options
	return info
}

// memoizedTraits returns [Spec.traitsFor] with a cache, because the gateway asks about the same options repeatedly.
func (s Spec) memoizedTraits() func(json.RawMessage) policyinfo.Traits {
	var byOptions memoize.Table[policyinfo.Traits]
	return func(data json.RawMessage) policyinfo.Traits {
		traits := byOptions.Get(data, func() policyinfo.Traits { return s.traitsFor(data) })
		traits.IdentityHeaders = slices.Clone(traits.IdentityHeaders) // the cached slice must not be shared
		return traits
	}
}

// traitsFor returns the traits that the policy has with the given options.
func (s Spec) traitsFor(data json.RawMessage) policyinfo.Traits {
	handler, declared, _ := s.Decode(new(Env), data) // invalid options have the zero traits
	traits := declared.toPolicyInfo(handler)
	if _, expandsNoPlaceholders := handler.(policyinfo.LiteralHandler); !expandsNoPlaceholders {
		traits.PlaceholderReads = policyinfo.ReadsOf(string(data))
	}
	return traits
}

// Lookup returns a registered policy.
func Lookup(name string) (Spec, bool) {
	spec, ok := registry[name]
	return spec, ok
}

// Names returns the names of all registered policies, sorted.
func Names() []string { return slices.Sorted(maps.Keys(registry)) }

// Decode returns a handler with the given options, not yet provisioned, and its traits.
func (s Spec) Decode(env *Env, data json.RawMessage) (Handler, Traits, error) {
	handler := s.New(env)
	if _, err := options.Decode(s.Name, data, handler); err != nil {
		return nil, Traits{}, err
	}

	if adjuster, ok := handler.(TraitsAdjuster); ok {
		adjuster.AdjustTraits(&s.Traits)
	}
	return handler, s.Traits, nil
}

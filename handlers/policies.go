package handlers

import (
	"context"
	"net/http"
	"reflect"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/auth"
	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/handlers/internal/rollout"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Policies runs the policies of resources for one configuration. Set its fields before the first use.
type Policies struct {
	// Announce makes the other nodes call Purge with the same message. It is nil for a single node.
	Announce func(ctx context.Context, purge []byte) error
	// Directives are allowed in the policy caddy, in addition to the default ones.
	Directives Directives
	// Isolated sets the field of the same name in [policy.Env].
	Isolated bool
	// Limiter counts requests for rate limits. Default: that of the process.
	Limiter *ratelimit.Limiter
	// Values holds the values of [policy.Shared]. Configurations that replace each other must use the same map.
	// Default: a new one.
	Values *sync.Map

	ctx    caddy.Context
	env    policy.Env
	chains *chain.Set
	queue  rollout.Queue
}

// NewPolicies returns Policies with the default settings, and with no policy loaded yet.
func NewPolicies(ctx caddy.Context, guard egress.Filter, secrets policy.Secrets, consumers policy.Consumers) *Policies {
	p := &Policies{
		Limiter: ratelimit.Process,
		Values:  new(sync.Map),
		ctx:     ctx,
		env:     policy.Env{Egress: guard, Secrets: secrets, Consumers: consumers},
	}
	p.chains = chain.NewSet(ctx, func() *policy.Env {
		env := p.env
		env.Broadcast = p.Announce
		env.Directives = p.Directives
		env.Limiter = p.Limiter
		env.Values = p.Values
		env.Isolated = p.Isolated
		return &env
	})
	p.chains.UserLists = &auth.UserLists{Secrets: secrets}
	return p
}

// Try implements [gateway.Policies].
func (p *Policies) Try(field string, step resource.Step) error { return p.chains.Try(field, step) }

// Describe implements [gateway.Policies].
func (*Policies) Describe(step resource.Step, routed func(path string) bool) *lint.Step {
	return chain.Describe(step, policy.LintContext{Routed: routed})
}

// Warnings reports what is probably unintended in the steps of a resource. names has the name by which the warnings
// refer to each step. For routed, see [policy.LintContext].
func (p *Policies) Warnings(steps []resource.Step, names []string, routed func(path string) bool) []string {
	described := make([]*lint.Step, len(steps))
	for i, step := range steps {
		described[i] = p.Describe(step, routed)
		described[i].Name = names[i]
	}
	onRoute := routed != nil
	return lint.StepFindings(described, onRoute).Messages()
}

// TryCondition implements [gateway.Conditions].
func (p *Policies) TryCondition(when string) (warnings []string, err error) {
	if err := p.chains.TryCondition(when); err != nil {
		return nil, err
	}
	return lint.RouteConditionFindings(p.Describe(resource.Step{When: when}, nil).Condition).Messages(), nil
}

// Holds implements [gateway.Conditions].
func (p *Policies) Holds(
	condition *gateway.Chain, r *http.Request, reading router.Reading,
) (holds bool, repeats int, _ error) {
	return p.chains.Holds(condition, r, reading)
}

// LiveInput implements [gateway.Conditions].
func (p *Policies) LiveInput(condition *gateway.Chain) string { return p.chains.LiveInput(condition) }

// Keep implements [gateway.Policies].
func (p *Policies) Keep(chains []*gateway.Chain) { p.chains.Keep(chains) }

// Close releases each policy after its last request.
func (p *Policies) Close() { p.chains.Close() }

// Problem reports the policies that this node cannot load. Routes that use them respond with 503.
func (p *Policies) Problem() error { return p.chains.Problem() }

// OpenGuards describes the stored steps that have a [lint.OpenGuard]. Routes that use them respond with 503.
func (p *Policies) OpenGuards() []string { return p.chains.OpenGuards() }

// Serve sends a request through the chain of its route, and to next if all steps admit it.
func (p *Policies) Serve(m gateway.Match, w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	return p.chains.Serve(m, w, r, next)
}

// Purge delivers a message that another node has announced. nil means that messages were missed.
func (p *Policies) Purge(message []byte) {
	for handler := range p.chains.Handlers {
		if receiver, ok := handler.(policy.Receiver); ok {
			receiver.Receive(message)
		}
	}
}

// SecretNeeds returns the requirement of a step's policy that secret does not meet, or "" if there is none.
func SecretNeeds(step resource.Step, secret string) string {
	if spec, ok := policy.Lookup(step.Policy); ok {
		if checker, ok := spec.New(new(policy.Env)).(policy.SecretChecker); ok {
			return checker.SecretNeeds(secret)
		}
	}
	return ""
}

// PolicyInfo describes a policy for documentation.
type PolicyInfo struct {
	Name    string
	Options reflect.Type // the struct that options are decoded into
	Example string       // a step in YAML
}

// PolicyInfos lists the registered policies, sorted by name.
func PolicyInfos() (all []PolicyInfo) {
	for _, name := range policy.Names() {
		spec, _ := policy.Lookup(name)
		options := reflect.TypeOf(spec.New(new(policy.Env))).Elem()
		all = append(all, PolicyInfo{Name: name, Options: options, Example: spec.Example})
	}
	return all
}

var _ gateway.ProblemReporter = (*Policies)(nil)

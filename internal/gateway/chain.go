package gateway

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/steporder"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// Policies compiles chains, and keeps them while the table has them.
type Policies interface {
	Conditions
	// Try checks a step, which is at field in its resource. An invalid option is a *resource.FieldError.
	Try(field string, step resource.Step) error
	// Describe returns what the lint rules need to know about a step. routed reports whether a path has a route; it is
	// nil unless the step runs on a route that is being checked.
	Describe(step resource.Step, routed func(path string) bool) *lint.Step
	// Keep compiles the given chains and retires all others. Requests in flight finish in a retired chain. Calls do not
	// overlap.
	Keep([]*Chain)
}

// Chain has the steps of a route: those of its namespace, its own, those of its share (if it splits its traffic) and
// its service, and the token limits of the other services in the models of llm. They are in the order in which they
// run, which differs from this listed order if some wait for a login.
type Chain struct {
	// Key is equal for chains that have the same steps.
	Key [sha256.Size]byte
	// When is set in the chain that stands for the condition of a route.
	When string
	// Steps are empty only with When.
	Steps []resource.Step
	// Order says where each step is listed.
	Order steporder.Order
	// CaptureCondition is the condition of the route if it has regular expressions, whose groups the steps can read.
	CaptureCondition *Chain

	// NumNamespaceSteps is the number of leading steps that come from the namespace, and NumCommonSteps the number of
	// those that come from the namespace or the route; see [Chain.IsCommon].
	NumNamespaceSteps, NumCommonSteps int
	// MayChangeService is true if the route has a module, so that the steps of another service may follow.
	MayChangeService bool
	// CompilesOnDemand is true if the chain is for a service that the route does not name. Possibly no request ever
	// runs it.
	CompilesOnDemand bool

	// IDs name the steps. An ID stays the same when the options of its step change.
	IDs []string
	// StepOwners has, for each step, the resource that lists it.
	StepOwners []resource.Key
	// Scripts are the modules of steps that have one, at the same index; nil for the others.
	Scripts []*script.Step
	// Authenticators are the modules whose hook authenticate a step calls, by the index of the step.
	Authenticators map[int][]*script.Step
	// MessageModules are the modules of the policy websocket, by the index of the step. No replay runs them.
	MessageModules map[int]*script.Step

	modelServices []*resource.Service // the other services in the models of llm
	runsModules   bool                // whether any step runs a module
}

// newChain returns the chain of a route, or nil if it has no steps. compiled is the route as compiled so far, and
// supplies its condition, share and service.
func newChain(objs *namespaceObjects, route *resource.Route, compiled *Route, bundles script.Bundles) (*Chain, error) {
	// A holder is a resource that has a use list.
	holders := []resource.PolicyHolder{objs.namespace, route}
	if compiled.Share != nil {
		holders = append(holders, compiled.Share)
	}
	if compiled.Service != nil {
		holders = append(holders, compiled.Service.Resource)
	}

	c := new(Chain)
	var numWithoutService int
	for _, holder := range holders {
		c.addSteps(holder)
		switch holder.(type) {
		case *resource.Namespace:
			c.NumNamespaceSteps = len(c.Steps)
		case *resource.Route:
			c.NumCommonSteps = len(c.Steps)
			numWithoutService = len(c.Steps)
		case *resource.Share:
			numWithoutService = len(c.Steps)
		}
	}
	if len(c.Steps) == 0 {
		return nil, nil
	}
	c.arrange(numWithoutService)

	// The policy llm may send a request to other services.
	if slices.ContainsFunc(c.Steps, func(s resource.Step) bool { return s.Policy == "llm" }) {
		c.modelServices = objs.modelServices(route, holders)
	}
	for _, service := range c.modelServices {
		c.addUsageSteps(service)
	}

	captureCondition := ""
	if when.Reads(route.When).SetsCaptures {
		c.CaptureCondition = compiled.When
		captureCondition = route.When
	}
	isModuleStep := func(s resource.Step) bool { return s.Module != "" }
	c.MayChangeService = len(route.Modules) > 0 || slices.ContainsFunc(c.Steps, isModuleStep)
	c.Key = c.computeKey(captureCondition)

	c.Scripts = make([]*script.Step, len(c.Steps))
	if err := c.addModules(objs, route, bundles); err != nil {
		return nil, err
	}
	return c, nil
}

// arrange puts the steps into the order in which they run. Those of the service begin at serviceStart.
func (c *Chain) arrange(serviceStart int) {
	c.Order = steporder.Of(
		c.Steps[:c.NumNamespaceSteps],
		c.Steps[c.NumNamespaceSteps:c.NumCommonSteps],
		c.Steps[c.NumCommonSteps:serviceStart],
		c.Steps[serviceStart:],
	)
	steporder.Apply(c.Order, c.Steps)
	steporder.Apply(c.Order, c.IDs)
	steporder.Apply(c.Order, c.StepOwners)
}

// IsCommon reports whether the step with an index comes from the namespace or the route. Such steps stay the same if a
// hook chooses another service.
func (c *Chain) IsCommon(index int) bool { return c.Order.ListedAt(index) < c.NumCommonSteps }

// addSteps appends the steps of a resource, with their IDs and their owner.
func (c *Chain) addSteps(holder resource.PolicyHolder) {
	steps := holder.Steps()
	c.Steps = append(c.Steps, steps...)
	c.IDs = append(c.IDs, stepIDs(holder, steps)...)
	c.StepOwners = append(c.StepOwners, slices.Repeat([]resource.Key{holder.Key()}, len(steps))...)
}

// addUsageSteps is like addSteps, but appends only the steps that need the token usage of an LLM.
func (c *Chain) addUsageSteps(service *resource.Service) {
	steps := service.Steps()
	ids := stepIDs(service, steps)
	for i, step := range steps {
		if policyinfo.TraitsOf(step.Policy, step.Options).NeedsUsage {
			c.Steps = append(c.Steps, step)
			c.IDs = append(c.IDs, ids[i])
			c.StepOwners = append(c.StepOwners, service.Key())
		}
	}
}

// computeKey returns the value for c.Key. captureCondition is the text of the route's condition if that sets captures,
// or "".
func (c *Chain) computeKey(captureCondition string) [sha256.Size]byte {
	var data []byte
	for _, step := range c.Steps {
		digest := step.Digest()
		data = append(data, digest[:]...)
	}
	for _, listedAt := range c.Order {
		data = append(data, byte(listedAt))
	}
	data = append(data, captureCondition...)
	data = append(data, byte(c.NumNamespaceSteps))
	data = strconv.AppendBool(data, c.MayChangeService)
	return sha256.Sum256(data)
}

// addModules fills in c.Scripts, c.Authenticators, c.MessageModules and c.runsModules from the steps.
func (c *Chain) addModules(objs *namespaceObjects, route *resource.Route, bundles script.Bundles) error {
	for i, step := range c.Steps {
		for _, m := range step.Modules() {
			c.runsModules = true
			modules, err := objs.modulesWithImports(route, bundleOf(c.StepOwners[i], route, m.Name))
			if err != nil {
				return err
			}

			names := telemetry.Names{
				Namespace: route.Namespace, Route: route.Name, Service: route.Service, Module: m.Name,
			}
			moduleStep := bundles.NewStep(modules, names, m.Options)
			switch {
			case m.IsAuthenticator:
				c.addAuthenticator(i, moduleStep)
			case m.HandlesMessages:
				c.setMessageModule(i, moduleStep)
			default:
				c.Scripts[i] = moduleStep
			}
		}
	}
	return nil
}

func (c *Chain) addAuthenticator(step int, s *script.Step) {
	if c.Authenticators == nil {
		c.Authenticators = map[int][]*script.Step{}
	}
	c.Authenticators[step] = append(c.Authenticators[step], s)
}

func (c *Chain) setMessageModule(step int, s *script.Step) {
	if c.MessageModules == nil {
		c.MessageModules = map[int]*script.Step{}
	}
	c.MessageModules[step] = s
}

// corsChain returns a chain with the CORS steps of a namespace, for error responses that no route's chain has seen. It
// returns nil unless the namespace has such steps and the option "errors: json".
func corsChain(n *resource.Namespace) *Chain {
	if n.Errors != resource.ErrorsJSON {
		return nil
	}

	steps := slices.DeleteFunc(n.Steps(), func(s resource.Step) bool {
		return !policyinfo.TraitsOf(s.Policy, s.Options).AnswersPreflights
	})
	if len(steps) == 0 {
		return nil
	}

	return &Chain{
		Key:               sha256.Sum256(append([]byte("cors "), n.Use...)),
		Steps:             steps,
		NumNamespaceSteps: len(steps),
		IDs:               stepIDs(n, steps),
		StepOwners:        slices.Repeat([]resource.Key{n.Key()}, len(steps)),
		Scripts:           make([]*script.Step, len(steps)),
	}
}

// stepIDs names the steps of a resource: the first cors, the second cors and so on.
func stepIDs(holder resource.PolicyHolder, steps []resource.Step) []string {
	prefix := holder.Key().String()
	if share, ok := holder.(*resource.Share); ok {
		prefix += fmt.Sprintf(" split[%d]", share.Index)
	}

	ids := make([]string, len(steps))
	count := map[string]int{}
	for i, step := range steps {
		count[step.Policy]++
		ids[i] = fmt.Sprintf("%s %s %d", prefix, step.Policy, count[step.Policy])
	}
	return ids
}

// ScriptSteps returns the modules that the chain runs. c may be nil.
func (c *Chain) ScriptSteps() (all []*script.Step) {
	if c == nil || !c.runsModules {
		return nil
	}
	for i, s := range c.Scripts {
		if s != nil {
			all = append(all, s)
		}
		all = append(all, c.Authenticators[i]...)
		if module := c.MessageModules[i]; module != nil {
			all = append(all, module)
		}
	}
	return all
}

// Chain returns the steps of the route, or nil.
func (m Match) Chain() *Chain { return m.Route.Chain }

// Chains returns the chains of all routes, including those of canaries, and the conditions of routes, including those
// of any candidate.
func (t *Table) Chains() (all []*Chain) {
	for n := range t.allNamespaces() {
		all = append(all, n.routeConditions...)
	}
	for n := range t.servingNamespaces() {
		if n.cors != nil {
			all = append(all, n.cors)
		}
		all = append(all, n.chains...)
		// A variant is a route compiled for another service, which a hook has chosen.
		for _, variant := range n.compiledVariants() {
			all = variant.appendChains(all)
		}
	}
	return all
}

// appendChains appends the chain of a route, or those of its shares.
func (rt *Route) appendChains(all []*Chain) []*Chain {
	if rt.Chain != nil {
		return append(all, rt.Chain)
	}
	for _, share := range rt.shares {
		all = share.appendChains(all)
	}
	return all
}

// bundleOf names the modules that a step of holder runs with, apart from their own imports. entry is the step's module.
// Only a route's own steps can import the route's modules: a step of a namespace or a service is the same program on
// every route.
func bundleOf(holder resource.Key, route *resource.Route, entry string) []string {
	if holder.Kind != "route" {
		return []string{entry}
	}
	return route.BundledModules(entry)
}

// ProblemReporter is an implementation of [Policies] that reports chains that have failed to load, as handlers.Policies
// does. For others, a node's self-check finds no faults in policies.
type ProblemReporter interface {
	Problem() error
}

// Conditions evaluates the conditions of routes. Each is kept as a [Chain] without steps.
type Conditions interface {
	// Holds evaluates a condition, as a [router.Evaluator] does.
	Holds(condition *Chain, r *http.Request, reading router.Reading) (holds bool, repeats int, _ error)
	// TryCondition compiles a condition. Its error is a *resource.FieldError, and each warning follows the word "when".
	TryCondition(when string) (warnings []string, err error)
	// LiveInput names something that a condition reads and only a real request has, or returns "".
	LiveInput(condition *Chain) string
}

package gateway

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Policies makes the policies that resources use, and keeps them while the table has them.
type Policies interface {
	Conditions
	// Try says what is wrong with a policy. field is where it stands in its resource; a mistake is a
	// *resource.FieldError.
	Try(field string, step resource.Step) error
	// Warnings reports what is probably unintended in the steps of a resource. names are what it calls them, and leads tells
	// whether a route has a path; it is nil for what is no route.
	Warnings(steps []resource.Step, names []string, leads func(path string) bool) []string
	// Keep readies the policies of some chains and lets those of all others go. Requests that are in
	// one that goes finish in it. Calls do not overlap.
	Keep([]*Chain)
}

// Chain is what requests of a route go through before they are served: the policies of its namespace,
// its own, and those of its service.
type Chain struct {
	// Key is that of all chains that are the same.
	Key [sha256.Size]byte
	// When is set in the chain that stands for the condition of a route.
	When string
	// Steps are empty only with When.
	Steps []resource.Step
	// Inherited is the number of leading steps that come from the namespace.
	Inherited int
	// IDs are names of the steps, which stay when their options change.
	IDs []string
	// Users are the resources that the steps are of.
	Users []resource.Key
	// Scripts are the modules of steps that have one, at the same index; nil for the others.
	Scripts []*Script

	scripted bool // whether there is any
}

// newChain is the chain of a route, or nil if nothing uses policies. The service may be nil.
func newChain(objs *objects, route *resource.Route, s *service, unit func([]*resource.Module) *code) (*Chain, error) {
	users := []resource.PolicyHolder{objs.namespace, route}
	if s != nil {
		users = append(users, s.res)
	}
	var steps []resource.Step
	var ids []string
	var of []resource.Key
	inherited := 0
	for i, user := range users {
		own := user.Steps()
		if i == 0 {
			inherited = len(own)
		}
		steps, ids, of = append(steps, own...), append(ids, stepIDs(user.Key(), own)...), append(of, slices.Repeat([]resource.Key{user.Key()}, len(own))...)
	}
	if len(steps) == 0 {
		return nil, nil
	}
	data, err := json.Marshal(steps)
	if err != nil {
		return nil, fmt.Errorf("route %s: use: %w", route.Name, err)
	}
	chain := &Chain{Key: sha256.Sum256(append(data, byte(inherited))), Steps: steps, Inherited: inherited, IDs: ids, Users: of, Scripts: make([]*Script, len(steps))}
	for i, step := range steps {
		if step.Module != "" {
			chain.scripted = true
			if chain.Scripts[i], err = newScript(route, step, bundleOf(of[i], route, step.Module), objs, unit); err != nil {
				return nil, err
			}
		}
	}
	return chain, nil
}

// corsChain returns the CORS steps of a namespace with errors: json, for responses that no route's chain has seen, or nil.
func corsChain(n *resource.Namespace) *Chain {
	if n.Errors != resource.ErrorsJSON {
		return nil
	}
	steps := slices.DeleteFunc(n.Steps(), func(s resource.Step) bool { return !policyinfo.TraitsOf(s.Policy, s.Options).Preflights })
	if len(steps) == 0 {
		return nil
	}
	return &Chain{
		Key: sha256.Sum256(append([]byte("cors "), n.Use...)), Steps: steps, Inherited: len(steps), IDs: stepIDs(n.Key(), steps),
		Users: slices.Repeat([]resource.Key{n.Key()}, len(steps)), Scripts: make([]*Script, len(steps)),
	}
}

// stepIDs names the steps of a resource: the first cors, the second cors and so on.
func stepIDs(of resource.Key, steps []resource.Step) []string {
	ids, count := make([]string, len(steps)), map[string]int{}
	for i, step := range steps {
		count[step.Policy]++
		ids[i] = fmt.Sprintf("%s %s %d", of, step.Policy, count[step.Policy])
	}
	return ids
}

// scripts are the modules that a chain, which can be nil, runs.
func (c *Chain) scripts() (all []*Script) {
	if c == nil || !c.scripted {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.Scripts), func(s *Script) bool { return s == nil })
}

// Chain is what the request goes through before it is served, or nil.
func (m Match) Chain() *Chain { return m.Plan.chain }

// chains lists those of all routes, also of a canary, and the conditions of routes, also of a rehearsal.
func (t *Table) chains() (all []*Chain) {
	for n := range t.compiled() {
		all = append(all, n.conditions...)
	}
	for n := range t.served() {
		if n.cors != nil {
			all = append(all, n.cors)
		}
		for _, p := range n.plans {
			if p.chain != nil {
				all = append(all, p.chain)
			}
		}
	}
	return all
}

// tryPolicies tries what the resources use that change.
func (c *checker) tryPolicies() (errs []error) {
	policies := c.gateway.options.Load().Policies
	if policies == nil {
		return nil
	}
	for _, user := range c.users {
		for i, step := range user.Steps() {
			err := policies.Try(fmt.Sprintf("use[%d]", i), step)
			errs = append(errs, c.locate(user.Key(), err)...)
		}
	}
	return errs
}

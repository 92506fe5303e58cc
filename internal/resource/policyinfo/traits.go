package policyinfo

import "encoding/json"

// Guard says whether a step can reject a client because of who it is.
type Guard int

const (
	// UnknownGuard may reject clients: a module, a Caddy directive, or a policy that does not say.
	UnknownGuard Guard = iota
	// NoGuard admits anonymous clients from any address.
	NoGuard
	// KnownGuard requires credentials or an allowed address.
	KnownGuard
)

// Traits are what packages below the handlers need to know about a step. The zero value is the cautious one.
type Traits struct {
	Guard Guard
	// Access says which changes to the options of a guard are harmless.
	Access Access
	// KeepsRequest is true if the step does not rewrite requests, so that it cannot steer one past a later guard.
	KeepsRequest bool
	// RewritesPath is true if the step is known to change the path.
	RewritesPath bool
	// Preflights is true if the step responds to CORS preflight requests.
	Preflights bool
	// IdentityHeaders are the request headers that the step keeps clients from forging.
	IdentityHeaders []string
	// Caches is true if the step serves stored responses.
	Caches bool
	// ReportsUsage is true if the step counts tokens, and NeedsUsage if it requires such a step on its routes.
	ReportsUsage, NeedsUsage bool
	// Level is the feature level that all nodes need for these options, or 0 if the first level with policies is enough.
	Level int
}

// TraitsOf returns the traits of a policy with the given options, which it decodes: keep the result.
// Modules and unregistered policies have the zero value.
func TraitsOf(policy string, options json.RawMessage) Traits {
	if of := registry[policy].Traits; of != nil {
		return of(options)
	}
	return Traits{}
}

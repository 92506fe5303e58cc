// Package audit defines the report that lists routes with their guards. The gateway fills it in, and the admin
// API and the CLI pass it on.
package audit

// Report lists what a gateway exposes.
type Report struct {
	Namespaces []Namespace `json:"namespaces"`
	// Endpoints are ordered by access, the public ones first.
	Endpoints []Endpoint `json:"endpoints"`
	// Candidate is true during a rehearsal or a canary, whose changes the report does not include.
	Candidate bool `json:"candidate,omitempty"`
	// Notes are about the sites that serve the namespaces, such as one whose login runs after dgate.
	Notes []string `json:"notes,omitempty"`
}

// Namespace says which hosts lead to a namespace.
type Namespace struct {
	Name string `json:"name"`
	// Hosts are the patterns of its domains, and * if it gets the hosts that no domain has.
	Hosts         []string `json:"hosts"`
	DenyByDefault bool     `json:"denyByDefault"`
}

// The values of [Endpoint.Access].
const (
	// Public endpoints have no guard, or are declared public and have no known one.
	Public = "public"
	// Unknown endpoints have only steps that may or may not reject clients.
	Unknown = "unknown"
	// Conditional endpoints have a guard, but it is skipped for some requests.
	Conditional = "conditional"
	// Guarded endpoints have a guard that always runs.
	Guarded = "guarded"
	// Denied endpoints get 403 for all requests: from denyByDefault, or because a module responds before a guard.
	Denied = "denied"
)

// Endpoint is one path pattern of a route, or of a share of its split.
type Endpoint struct {
	Access    string `json:"access"`
	Namespace string `json:"namespace"`
	// Hosts are the route's hosts. Without any, it has all hosts of the namespace.
	Hosts   []string `json:"hosts,omitempty"`
	Methods []string `json:"methods"`
	Path    string   `json:"path"`
	// When is the condition of the route.
	When    string  `json:"when,omitempty"`
	Route   string  `json:"route"`
	Service string  `json:"service,omitempty"`
	Guards  []Guard `json:"guards"`
	// StepOrder is set if steps of the route wait for a login. In the order in which the steps run, it has the index
	// of each among those of the namespace, the route, the share and the service.
	StepOrder []int `json:"stepOrder,omitempty"`
	// Percent is set for a share of a split, and is the percentage of the requests that the share gets.
	Percent *float64 `json:"percent,omitempty"`
	// Public is the route's field of that name.
	Public bool `json:"public,omitempty"`
	// Caveat says why one of the guards may not run although its condition holds, or runs too late, which modules
	// can serve refused requests, and which placeholders of limits no step sets.
	Caveat string `json:"caveat,omitempty"`
	// Denial is set if denyByDefault rejects requests whatever their credentials, or would if the namespace had it.
	Denial *Denial `json:"denial,omitempty"`
	// SharesServiceWith names a guarded route with the same service, if this one has no known guard and is not
	// declared public.
	SharesServiceWith string `json:"sharesServiceWith,omitempty"`
	// SharedService is that service, if a step such as mirror names it.
	SharedService string `json:"sharedService,omitempty"`
}

// Guard is a step that can reject a client because of who it is.
type Guard struct {
	// Name is a policy, or "module" and the name of a module.
	Name string `json:"name"`
	When string `json:"when,omitempty"`
	// Unknown is true if the step may admit everyone.
	Unknown bool `json:"unknown,omitempty"`
	// Partial is true if the step admits everyone but some clients, as a list of denied addresses does.
	Partial bool `json:"partial,omitempty"`
}

// Denial says which requests of a route denyByDefault rejects.
type Denial struct {
	// All is false if that depends on the conditions of steps.
	All bool `json:"all"`
	// Reason includes the fix.
	Reason string `json:"reason"`
}

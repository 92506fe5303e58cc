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
	// PartialGuard rejects some clients and admits all others, as a list of denied addresses does.
	PartialGuard
)

// Traits classify a step by its effective options. The router, the chain, the cache, exposure warnings and the audit
// all use this one classification. The zero value describes a module.
type Traits struct {
	Guard Guard
	// AdmitsAsGuard is true if a request that passes the step has been accepted by a guard, for denyByDefault.
	AdmitsAsGuard bool
	// IdentifiesClients is true if the step authenticates clients, so that later steps and the upstream can read who
	// they are.
	IdentifiesClients bool
	// NeedsIdentity is true if the step reads who the client is, so that it belongs after authentication.
	NeedsIdentity bool
	// InRejectingPhase is true if the step belongs to a phase that admits or rejects requests: access, authentication,
	// limit or validation. Steps of other phases may reject requests too; see NeverRejects.
	InRejectingPhase bool
	// HasPhase is true if the policy names its place in a chain. A step without one may do anything.
	HasPhase bool
	// ChecksAddress is true if the step only admits or rejects requests, as a list of addresses does, and so learns
	// nothing about the client that a later cache must respect.
	ChecksAddress bool
	// IsLimit is true if the step is a limit, which may count by user.
	IsLimit bool
	// WaitsForLogin is true if the step is a limit that depends on the user. Before a login, it counts after that.
	WaitsForLogin bool
	// Exclusive is true if at most one step of the policy runs for a request.
	Exclusive bool

	// NeverRejects is true if the step is known to reject no request, so that avoiding it gains nothing.
	NeverRejects bool
	// NeverServesContent is true if the step is known to end requests only with errors and redirects.
	NeverServesContent bool
	// ServesContent is true if the step is known to send a successful response to some requests.
	ServesContent bool
	// ServesOnlyConstantText is true if those responses have nothing that a guard protects, as for a health check.
	// Before a guard, such a step counts as public.
	ServesOnlyConstantText bool
	// FixedStatuses are the statuses with which the step can end a request, or nil if they are not all known.
	FixedStatuses []int

	// MayRefuse is true if the step may respond with 401 or 403, or abort the request, although it is not known to be a
	// guard. It sends the request nowhere, so it can be tried on a copy.
	MayRefuse bool
	// CanRunOnCopy is true if the step can judge a copy of another route's request.
	CanRunOnCopy bool
	// HasOwnCounters is true if equal steps of different resources count separately, so that one cannot replace the
	// other.
	HasOwnCounters bool
	// NeedsAdmission is true if the step serves or copies requests, and so is meant only for those that a guard has
	// admitted. Under denyByDefault, it is skipped before a guard.
	NeedsAdmission bool
	// MayReachUpstream is true if the step may reach an upstream by itself. Under denyByDefault, it fails before a
	// guard.
	MayReachUpstream bool

	// Access says which changes to the options of a guard are harmless.
	Access Access
	// PlaceholderReads is what the placeholders in the options read. It leaves out the step's condition.
	PlaceholderReads Reads

	// NeverRewritesRequest is true if the step does not rewrite requests, so that it cannot steer one past a later
	// guard.
	NeverRewritesRequest bool
	// RewritesOnlyHeaders is true if all that the step changes for a later guard are the RewrittenHeaders.
	RewritesOnlyHeaders bool
	RewrittenHeaders    []string
	// RewritesPath is true if the step is known to change the path.
	RewritesPath bool
	// AnswersPreflights is true if the step responds to CORS preflight requests.
	AnswersPreflights bool

	// IdentityHeaders are the request headers that the step keeps clients from forging.
	IdentityHeaders []string
	// Login describes the cookies or passwords that the step checks, if browsers send them to other routes too.
	Login Login
	// MayCheckPasswords is true if the step may need a Basic login, although it is not known to authenticate clients.
	MayCheckPasswords bool
	// RemovedHeaders are the request headers that the step always removes. They may have the wildcard *.
	RemovedHeaders []string
	// CredentialHeaders and CredentialParams are the request headers and query parameters from which the step reads
	// credentials. Callers must not modify them.
	CredentialHeaders, CredentialParams []string

	// Caches is true if the step serves stored responses.
	Caches bool
	// CacheSafe is true if an earlier cache may respond without running the step, unless its condition forbids that.
	CacheSafe bool
	// ForCacheMisses is true for limits and deliveries, such as mirrors. After a cache, they are meant only for misses,
	// whatever their condition reads.
	ForCacheMisses bool
	// ReportsUsage is true if the step counts tokens, and NeedsUsage if it requires such a step on its routes.
	ReportsUsage, NeedsUsage bool

	// Level is the feature level that all nodes need for these options, or 0 if the previous release knows them.
	Level int
}

// ChecksClients reports whether the step is known or declared to decide who gets in.
func (t Traits) ChecksClients() bool {
	return t.Guard == KnownGuard || t.Guard == PartialGuard || t.AdmitsAsGuard || t.MayCheckPasswords
}

// Refuser is a handler that can tell the trait MayRefuse, as that of caddy does.
type Refuser interface{ MayRefuse() bool }

// WithDeclaredGuard returns the traits of a step with the given value of its field guard.
func (t Traits) WithDeclaredGuard(guard bool) Traits {
	if guard && t.Guard == UnknownGuard {
		t.AdmitsAsGuard = true
		t.MayReachUpstream = false
	}
	return t
}

// TraitsOf returns the traits of a policy with the given options. It decodes the options, so callers should keep the
// result. Modules and unregistered policies have the zero value, apart from PlaceholderReads.
func TraitsOf(policy string, options json.RawMessage) Traits {
	if traitsOf := registry[policy].Traits; traitsOf != nil {
		return traitsOf(options)
	}
	return Traits{PlaceholderReads: ReadsOf(string(options))}
}

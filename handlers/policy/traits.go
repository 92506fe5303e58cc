package policy

import "github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"

// Traits tell the gateway how to treat a policy. The zero value is safe for any policy.
type Traits struct {
	// Phase is the policy's usual place in a chain. Steps in a doubtful order get a warning.
	Phase Phase
	// Guard says whether the policy rejects clients for who they are, for exposure warnings and the audit.
	Guard Guard
	// Rejects says that a policy can reject requests although it is [NoGuard] and its phase does not imply that.
	Rejects bool
	// Access says which changes to a guard's options need no exposure warning.
	Access Access
	// KeepsRequest promises that the policy does not rewrite requests, so that adding it before a conditional guard
	// needs no exposure warning.
	KeepsRequest bool
	// RewritesPath causes an exposure warning when the step is added to a route whose service other routes guard.
	RewritesPath bool
	// CacheSafe allows a cache before the policy to respond without running it.
	CacheSafe bool
	// Rehearsal says what happens when a replayed request reaches the policy.
	Rehearsal Rehearsal
	// Exclusive runs at most one step of this policy for a request, at the position of the first in the chain: the
	// first that applies of the route, else of the service, else of the namespace.
	Exclusive bool
	// NeedsIdentity causes a warning if authentication comes after the policy.
	NeedsIdentity bool
	// ReportsUsage says that the policy calls [Env.ReportUsage]. A route with a step that has NeedsUsage must have one.
	ReportsUsage, NeedsUsage bool
	// IdentityHeaders are request headers that the policy sets from verified credentials. The client's own are removed
	// on every route of the namespace.
	IdentityHeaders []string
	// CredentialHeaders and CredentialParams are request headers and query parameters from which the policy reads
	// credentials. Their values are redacted in logs.
	CredentialHeaders, CredentialParams []string
	// Level is the feature level that all nodes need before the step can be stored. Only built-in policies set it.
	Level int
}

// toPolicyInfo derives what the gateway needs to know about a step, from the declared traits and the optional
// interfaces of the handler.
func (t Traits) toPolicyInfo(handler Handler) policyinfo.Traits {
	_, caches := handler.(Cacher)
	limiter, isLimiter := handler.(policyinfo.Limiter)
	// The phases from access to limits check who the client is. A limit on usage also needs the response.
	checksClientOnly := t.Phase >= PhaseAccess && t.Phase <= PhaseLimit && !t.NeedsUsage
	inRejectingPhase := t.Phase >= PhaseAccess && t.Phase <= PhaseValidation
	_, wrapsRequest := handler.(policyinfo.RequestWrapper)

	var removed []string
	if remover, ok := handler.(policyinfo.HeaderRemover); ok {
		removed = remover.RemovedHeaders()
	}

	var rewritten []string
	rewritesOnlyHeaders := false
	if rewriter, ok := handler.(policyinfo.HeaderRewriter); ok {
		rewritten, rewritesOnlyHeaders = rewriter.RewrittenHeaders()
	}

	var fixedStatuses []int
	if fixed, ok := handler.(policyinfo.FixedResponder); ok {
		fixedStatuses = fixed.FixedStatuses()
	}

	var login policyinfo.Login
	if withLogin, ok := handler.(policyinfo.LoginHandler); ok {
		login = withLogin.Login()
	}
	checker, declaresChecks := handler.(policyinfo.PasswordChecker)
	refuser, declaresRefusals := handler.(policyinfo.Refuser)

	server, declaresMayServe := handler.(policyinfo.ContentServer)
	responder, declaresServes := handler.(policyinfo.Responder)

	return policyinfo.Traits{
		Guard:                t.Guard,
		Access:               t.Access,
		NeverRewritesRequest: t.KeepsRequest,
		IdentityHeaders:      t.IdentityHeaders,
		Login:                login,
		MayCheckPasswords:    declaresChecks && checker.MayCheckPasswords(),
		MayRefuse:            declaresRefusals && refuser.MayRefuse(),
		Level:                t.Level,
		RemovedHeaders:       removed,
		RewritesOnlyHeaders:  rewritesOnlyHeaders,
		RewrittenHeaders:     rewritten,
		FixedStatuses:        fixedStatuses,
		RewritesPath:         t.RewritesPath,
		ReportsUsage:         t.ReportsUsage,
		NeedsUsage:           t.NeedsUsage,
		Caches:               caches,
		AnswersPreflights:    t.Phase == PhaseCORS,
		AdmitsAsGuard:        t.Guard == KnownGuard,
		IdentifiesClients:    t.Phase == PhaseAuthentication,
		NeverRejects:         t.Guard == NoGuard && !t.Rejects && !inRejectingPhase,
		NeverServesContent:   declaresMayServe && !server.MayServe(),
		ServesContent:        declaresServes && responder.Serves(),
		CanRunOnCopy:         t.Guard != UnknownGuard && t.KeepsRequest && checksClientOnly && !wrapsRequest,
		WaitsForLogin:        isLimiter && limiter.DependsOnUser(),
		HasOwnCounters:       isLimiter && !limiter.SharesCounters(),
		// A step that serves or copies admitted requests is skipped before a guard, under denyByDefault.
		NeedsAdmission:   caches || (t.Phase == PhaseDelivery && t.Guard == NoGuard),
		MayReachUpstream: t.Guard == UnknownGuard && t.Rehearsal != Run,

		ServesOnlyConstantText: declaresServes && responder.ServesOnlyConstantText(),

		NeedsIdentity:     t.NeedsIdentity,
		Exclusive:         t.Exclusive,
		CacheSafe:         t.CacheSafe,
		CredentialHeaders: t.CredentialHeaders,
		CredentialParams:  t.CredentialParams,
		InRejectingPhase:  inRejectingPhase,
		HasPhase:          t.Phase != PhaseAny,
		ChecksAddress:     t.Phase == PhaseAccess && t.KeepsRequest,
		IsLimit:           t.Phase == PhaseLimit,
		ForCacheMisses:    t.Phase == PhaseLimit || t.Phase == PhaseDelivery,
	}
}

// Phase is a position in a chain.
type Phase int

// The phases, in their usual order.
const (
	PhaseAny Phase = iota
	PhaseCORS
	PhaseAccess
	PhaseAuthentication
	PhaseLimit
	PhaseValidation
	PhaseDelivery // for admitted requests: caching and mirroring
)

// Guard says whether a policy rejects clients for who they are.
type Guard = policyinfo.Guard

// The kinds of guards.
const (
	UnknownGuard = policyinfo.UnknownGuard // may reject clients
	NoGuard      = policyinfo.NoGuard      // admits anonymous clients from any address
	KnownGuard   = policyinfo.KnownGuard   // requires credentials or an allowed address
)

// Access classifies the options of a guard as allow lists, deny lists or neutral.
type Access = policyinfo.Access

// Rehearsal is the behavior of a policy when requests are replayed against a proposed change.
type Rehearsal int

// The behaviors in a rehearsal.
const (
	Undecided Rehearsal = iota // the policy does not run, and the request is reported as undecided
	Run                        // the policy has no side effects, except through Env.Allow
	Skip                       // the policy does not affect the outcome
)

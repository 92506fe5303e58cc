package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
)

const (
	// revokedVersion is the version of a lease's value after a logout, which no renewal can replace. Other values have
	// the version [session.Renewals].
	revokedVersion = math.MaxInt32

	// renewalTimeout limits all calls of a renewal together, so that they end before the lease expires.
	renewalTimeout = 28 * time.Second

	// maxRenewalWait is how long a request with a valid session waits for its renewal.
	maxRenewalWait = 5 * time.Second
)

// renewal has the latest state of a session that this node knows. Requests must not renew a session separately, because
// a refresh token may work only once. Those of one node take turns through mu, and nodes through a lease.
type renewal struct {
	key string

	mu sync.Mutex // held during calls to the leader and the provider
	renewalState

	// published is a copy of the state from the last start or end of a turn, for requests that cannot wait for mu.
	published atomic.Pointer[renewalState]
}

type renewalState struct {
	session     *session  // the latest
	revoked     bool      // a logout has revoked the refresh token
	turnBegan   time.Time // zero between turns
	lastLease   time.Time // when this node last released the lease
	lastAttempt time.Time // time of the last token request
	lastErr     error     // error of the last token request
	refusal     error     // the provider's refusal of the user, which a later outage does not undo
}

// beginTurn starts the turn of a request with the session s. The caller has locked r.mu.
func (r *renewal) beginTurn(s *session) {
	r.adopt(s)
	r.turnBegan = time.Now()
	r.publish()
}

// endTurn unlocks r.mu.
func (r *renewal) endTurn() {
	r.turnBegan = time.Time{}
	r.publish()
	r.mu.Unlock()
}

func (r *renewal) publish() {
	state := r.renewalState
	r.published.Store(&state)
}

// remainingWait returns how long a request with a valid session may wait. Once the current turn has taken that long,
// the provider is known to be slow, and no further request waits for it.
func (r *renewal) remainingWait() time.Duration {
	if began := r.published.Load().turnBegan; !began.IsZero() {
		return maxRenewalWait - time.Since(began)
	}
	return maxRenewalWait
}

// findLeases returns the client for the cluster's leases, or nil if the policy runs without a node.
func findLeases(ctx caddy.Context, env *policy.Env) lease.Client {
	if env.Site {
		app, _ := ctx.AppIfConfigured("dgate") // nil on error
		if holder, ok := app.(dgateapp.LeaseHolder); ok {
			return holder.Leases()
		}
	}

	value, _ := env.Values.Load(lease.ClientKey{})
	client, _ := value.(lease.Client)
	return client
}

// renewalOf returns the renewal that all requests of a session share.
func (c *oauthClient) renewalOf(s *session) *renewal {
	// The key depends on the secret, because whoever configures another one can make a cookie with any ID.
	mac := hmac.New(sha256.New, []byte(c.cookieSecret))
	mac.Write([]byte("dgate oidc renewal\x00" + s.ID))
	shared := &renewal{key: hex.EncodeToString(mac.Sum(nil)), session: s}
	shared.publish()

	if existing, ok, _ := c.provider.renewals.PeekOrAdd(shared.key, shared); ok {
		c.provider.renewals.Get(shared.key) // marks it as recently used
		return existing
	}
	return shared
}

// renew returns the latest state of a session, with one token request for all concurrent callers in the cluster. A
// session that cannot be renewed stays valid until s.End, unless renew_after is set and the provider refuses the user.
func (c *oauthClient) renew(ctx context.Context, s *session) (*session, error) {
	ctx = detach(ctx) // the refresh token is spent even if the client leaves
	shared := c.renewalOf(s)

	if wait := shared.remainingWait(); wait > 0 && c.canUse(s) {
		runAndWait(wait, func() { c.takeTurn(ctx, shared, s) })
	}
	if !c.canUse(s) { // also if it has expired during the wait
		c.takeTurn(ctx, shared, s)
	}

	state := *shared.published.Load()
	state.adopt(s)
	return c.resultOf(&state, s)
}

// runAndWait calls f, and returns when it has ended, or at the timeout. f then continues in the background.
func runAndWait(timeout time.Duration, f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()

	select {
	case <-done:
	case <-time.After(timeout):
	}
}

// takeTurn brings shared up to date for a request with the session s. It does nothing if another request is doing that,
// and this one does not need the result.
func (c *oauthClient) takeTurn(ctx context.Context, shared *renewal, s *session) {
	arrived := time.Now()
	// Parallel requests must not get past renew_after while the provider is refusing one of them.
	needsResult := !c.canUse(s) || c.isOverdue(s)

	acquire := c.leases().TryAcquire
	if needsResult {
		acquire = c.leases().Acquire
		shared.mu.Lock()
	} else if !shared.mu.TryLock() {
		return
	}
	shared.beginTurn(s)
	defer shared.endTurn()

	// Even if this node has a newer session, only the leader knows of a logout on another one. Requests that have
	// waited for the lock use the result of their predecessor.
	if shared.lastLease.After(arrived) && !c.isDue(shared) {
		return
	}
	if turn := acquire(shared.key); turn != nil {
		c.withLease(turn, shared, func() { c.renewIfDue(ctx, shared) })
	}
}

// canUse reports whether a session can serve a request if its renewal fails.
func (c *oauthClient) canUse(s *session) bool { return time.Now().Before(s.End) && c.tokens.isMetBy(s) }

// resultOf returns the result of [oauthClient.renew] for a request with the session s.
func (c *oauthClient) resultOf(state *renewalState, s *session) (*session, error) {
	switch {
	case state.revoked && c.canUse(s) && !c.isOverdue(s):
		return s, nil
	case state.revoked:
		return nil, errNoSession
	case state.refusal != nil && c.RenewAfter > 0:
		return nil, refusedRenewal(state.refusal)
	case state.lastErr != nil && !c.canUse(state.session):
		if response, ok := errors.AsType[*tokenError](state.lastErr); ok && !response.isTemporary() {
			return nil, refusedRenewal(response)
		}
		return nil, state.lastErr
	case !c.tokens.isMetBy(state.session):
		return nil, errNoSession
	case !state.session.isNewerThan(s) && c.tokens.isMetBy(s):
		return s, nil
	}

	latest := *state.session
	latest.LastLogout = s.LastLogout // it describes the browser that has sent s
	return &latest, nil
}

// withLease updates shared with what other nodes have left in a lease, calls f, and releases the lease with the result.
// The caller holds shared.mu.
func (c *oauthClient) withLease(turn *lease.Lease, shared *renewal, f func()) {
	purpose := "renewal " + shared.key
	left := new(session)
	if ok := c.cookies.cipher.open(purpose, turn.Value.Data, left); ok {
		shared.adopt(left)
	}
	shared.revoked = shared.revoked || turn.Value.Version == revokedVersion

	f()

	var result lease.Value
	if shared.revoked {
		result.Version = revokedVersion
	} else if shared.session.Renewals > turn.Value.Version {
		result.Version = shared.session.Renewals
		result.Data = c.cookies.cipher.seal(purpose, shared.session)
	}
	turn.Release(result)
	shared.lastLease = time.Now()
}

// adopt takes over a session if another node has renewed it.
func (r *renewalState) adopt(s *session) {
	if s.isNewerThan(r.session) {
		r.session = s
		r.lastAttempt = time.Time{}
		r.lastErr = nil
		r.refusal = nil
	}
}

// isDue reports whether to ask the provider now. That happens at most once in the retry interval, unless the provider
// works, and the step has no valid token to forward or has reached renew_after. The caller holds r.mu.
func (c *oauthClient) isDue(r *renewal) bool {
	now := time.Now()
	mayRetry := now.Sub(r.lastAttempt) >= jwt.RetryInterval
	lacksToken := !c.tokens.isMetBy(r.session) || (c.tokens.Access && now.After(r.session.End))

	switch {
	case r.revoked:
		return false
	case lacksToken || c.isOverdue(r.session):
		return mayRetry || r.lastErr == nil
	}
	return mayRetry && now.After(r.session.Renew)
}

// renewIfDue makes at most one token request, and stores its result in shared. The caller holds shared.mu.
func (c *oauthClient) renewIfDue(ctx context.Context, shared *renewal) {
	if !c.isDue(shared) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()

	old := shared.session
	config := c.oauthConfig("") // a renewal needs no redirect URL
	next, err := c.provider.redeemRefreshToken(ctx, config, old, c.tokens.including(old))
	response, ok := errors.AsType[*tokenError](err)
	isRefused := ok && response.refusesUser()

	// A refused user's open page keeps trying. That says nothing new about the provider.
	if !isRefused || shared.refusal == nil {
		c.provider.reportTokenRequest(ctx, "OIDC refresh", err)
	}

	shared.lastAttempt = time.Now()
	shared.lastErr = err
	if isRefused {
		shared.refusal = err
	}
	if next != nil {
		next.ID = old.ID
		next.Renewals = old.Renewals + 1
		shared.session = next
		shared.refusal = nil
	}
}

// revokeInTime is [oauthClient.revoke], but lets it finish in the background if a slow renewal delays it.
func (c *oauthClient) revokeInTime(ctx context.Context, s *session) {
	ctx = detach(ctx) // the user may close the page at once
	runAndWait(maxRenewalWait+revocationTimeout, func() { c.revoke(ctx, s) })
}

// revoke invalidates the refresh token of a session, so that a copy of its cookie cannot be renewed (RFC 7009). A
// failure is only reported, because the user must be able to log out while the provider is down.
func (c *oauthClient) revoke(ctx context.Context, s *session) {
	config := c.oauthConfig("") // a revocation needs no redirect URL
	meta, err := c.provider.discoverEndpoints(ctx, config)
	if err != nil || meta.Revocation == "" {
		return
	}

	// Another request may have replaced the token, or be doing that now.
	shared := c.renewalOf(s)
	shared.mu.Lock()
	shared.beginTurn(s)
	defer shared.endTurn()

	c.withLease(c.leases().Acquire(shared.key), shared, func() {
		err := c.provider.postRevocation(ctx, config, meta.Revocation, shared.session.Refresh)
		c.provider.reportAttempt(ctx, "OIDC revocation", err)
		shared.revoked = shared.revoked || err == nil
	})
}

package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"golang.org/x/oauth2"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
)

// revokedVersion is the version of a lease's value after a logout, which no renewal can replace. Other values have the
// version [session.Renewals].
const revokedVersion = math.MaxInt32

// renewal is the latest state of a session that this node knows. Requests must not renew a session separately, because
// a refresh token may work only once. Those of one node take turns through mu, and nodes through a lease.
type renewal struct {
	key string

	mu          sync.Mutex // held during calls to the leader and the provider
	session     *session   // the latest
	revoked     bool       // a logout has revoked the refresh token
	lastLease   time.Time  // when this node last released the lease
	lastAttempt time.Time  // time of the last token request
	lastErr     error      // error of the last token request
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
	mac := hmac.New(sha256.New, []byte(c.secret))
	mac.Write([]byte("dgate oidc renewal\x00" + s.ID))
	shared := &renewal{key: hex.EncodeToString(mac.Sum(nil)), session: s}

	if existing, ok, _ := c.provider.renewals.PeekOrAdd(shared.key, shared); ok {
		c.provider.renewals.Get(shared.key) // marks it as recently used
		return existing
	}
	return shared
}

// renew returns the latest state of a session, with one token request for all concurrent callers in the cluster. A
// session that cannot be renewed stays valid until s.End. After that, the result is nil.
func (c *oauthClient) renew(ctx context.Context, s *session) (*session, error) {
	arrived := time.Now()
	shared := c.renewalOf(s)

	if !shared.mu.TryLock() {
		if c.canUse(s) { // a valid session need not wait for a slow provider
			return s, nil
		}
		shared.mu.Lock()
	}
	defer shared.mu.Unlock()
	shared.adopt(s)

	// Even if this node has a newer session, only the leader knows of a logout on another one. Requests that have
	// waited for the lock use the result of their predecessor.
	if !shared.lastLease.After(arrived) || shared.isDue(c.tokens) {
		acquire := c.leases().Acquire
		if c.canUse(s) {
			acquire = c.leases().TryAcquire
		}
		turn := acquire(shared.key)
		if turn == nil {
			return s, nil
		}

		c.withLease(turn, shared, func() { c.renewIfDue(ctx, shared) })
	}
	return c.resultOf(shared, s)
}

// canUse reports whether a session can serve a request without a renewal.
func (c *oauthClient) canUse(s *session) bool { return time.Now().Before(s.End) && c.tokens.isMetBy(s) }

// resultOf returns the result of [oauthClient.renew] for a request with the session s. The caller holds shared.mu.
func (c *oauthClient) resultOf(shared *renewal, s *session) (*session, error) {
	switch {
	case shared.revoked && c.canUse(s):
		return s, nil
	case shared.revoked:
		return nil, nil
	case shared.lastErr != nil && !c.canUse(shared.session):
		return nil, shared.lastErr
	case !c.tokens.isMetBy(shared.session):
		return nil, nil
	case !shared.session.isNewerThan(s) && c.tokens.isMetBy(s):
		return s, nil
	}

	latest := *shared.session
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

// adopt takes over a session if another node has renewed it. The caller holds r.mu.
func (r *renewal) adopt(s *session) {
	if s.isNewerThan(r.session) {
		r.session = s
		r.lastAttempt = time.Time{}
		r.lastErr = nil
	}
}

// isDue reports whether to ask the provider now. That happens at most once in the retry interval, unless the provider
// works and a step has no valid token to forward. The caller holds r.mu.
func (r *renewal) isDue(tokens tokenDemand) bool {
	now := time.Now()
	mayRetry := now.Sub(r.lastAttempt) >= jwt.RetryInterval
	lacksToken := !tokens.isMetBy(r.session) || (tokens.Access && now.After(r.session.End))

	switch {
	case r.revoked:
		return false
	case lacksToken:
		return mayRetry || r.lastErr == nil
	}
	return mayRetry && now.After(r.session.Renew)
}

// renewIfDue makes at most one token request, and stores its result in shared. The caller holds shared.mu.
func (c *oauthClient) renewIfDue(ctx context.Context, shared *renewal) {
	if !shared.isDue(c.tokens) {
		return
	}

	old := shared.session
	ctx = context.WithoutCancel(ctx) // the refresh token is spent even if the client leaves
	config := c.oauthConfig("")      // a renewal needs no redirect URL
	next, err := c.provider.redeemRefreshToken(ctx, config, old, c.tokens.including(old))
	// invalid_grant is the normal end of one user's session, and says nothing about the provider.
	if rejected, ok := errors.AsType[*oauth2.RetrieveError](err); !ok || rejected.ErrorCode != "invalid_grant" {
		c.provider.reportAttempt(ctx, "OIDC refresh", err)
	}

	shared.lastAttempt = time.Now()
	shared.lastErr = err
	if next != nil {
		next.ID = old.ID
		next.Renewals = old.Renewals + 1
		shared.session = next
	}
}

// revoke invalidates the refresh token of a session, so that a copy of its cookie cannot be renewed (RFC 7009). A
// failure is only reported, because the user must be able to log out while the provider is down.
func (c *oauthClient) revoke(ctx context.Context, s *session) {
	ctx = context.WithoutCancel(ctx) // the user may close the page at once
	config := c.oauthConfig("")      // a revocation needs no redirect URL
	meta, err := c.provider.discoverEndpoints(ctx, config)
	if err != nil || meta.Revocation == "" {
		return
	}

	// Another request may have replaced the token, or be doing that now.
	shared := c.renewalOf(s)
	shared.mu.Lock()
	defer shared.mu.Unlock()
	shared.adopt(s)

	c.withLease(c.leases().Acquire(shared.key), shared, func() {
		err := c.provider.postRevocation(ctx, config, meta.Revocation, shared.session.Refresh)
		c.provider.reportAttempt(ctx, "OIDC revocation", err)
		shared.revoked = shared.revoked || err == nil
	})
}

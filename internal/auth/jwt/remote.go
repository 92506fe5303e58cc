package jwt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

const (
	// keysTTL is how long a key set is cached.
	keysTTL = 10 * time.Minute
	// RetryInterval is the minimum time between two attempts to reach an issuer.
	RetryInterval = 10 * time.Second
	// fetchTimeout limits a request to an issuer.
	fetchTimeout = 5 * time.Second
	// maxResponse limits its response body, in bytes.
	maxResponse = 1 << 20
)

// Remote is a cached JSON Web Key Set.
type Remote struct {
	url    string // empty for discovery
	issuer string
	name   string
	client *http.Client

	fetching sync.Mutex // held during a fetch

	mu          sync.Mutex
	keys        []publishedKey
	dropped     string    // see [KeySet.Dropped]
	fetchedAt   time.Time // of the last successful fetch
	attemptedAt time.Time // of the last fetch
	lastErr     error     // of the last fetch
}

// NewRemoteKeySet returns the key set at a URL or, without one, the set that OpenID Connect discovery finds for an
// issuer. It is fetched on first use.
func NewRemoteKeySet(address, issuer string, client *http.Client) *Remote {
	return &Remote{url: address, issuer: issuer, name: cmp.Or(issuer, address), client: client}
}

// NewIssuerClient returns an HTTP client for issuers, with limits on time and response size.
func NewIssuerClient(transport http.RoundTripper) *http.Client {
	return &http.Client{Transport: limitedTransport{transport}, Timeout: fetchTimeout}
}

// Algorithms implements [Keys].
func (*Remote) Algorithms() []jose.SignatureAlgorithm { return publicKeyAlgorithms }

// limitedTransport truncates response bodies to maxResponse.
type limitedTransport struct{ http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.RoundTripper.RoundTrip(r)
	if err == nil {
		res.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(res.Body, maxResponse), res.Body}
	}
	return res, err
}

// find implements [Keys]. It returns the key for a token with the given key ID and algorithm, or nil if there is none;
// see findCached for accept. It fetches the key set if no cached key matches, or if the set is older than keysTTL. Old
// keys are used until a refresh succeeds. While refreshes fail, an unknown key is an error, because it may be new.
func (s *Remote) find(ctx context.Context, keyID, algorithm string, accept func(key any) bool) (any, error) {
	found, fetchedAt := s.findCached(keyID, algorithm, accept)
	if run := rehearsal.RunOf(ctx); run != nil { // a replayed request must not cause a fetch
		if found == nil {
			run.MarkUndecided("no cached key of " + redactURL(s.name) + " matches the token")
		}
		return found, nil
	}

	hasKey := found != nil
	if hasKey && time.Since(fetchedAt) < keysTTL {
		return found, nil
	}

	// A request that has a key does not wait for a refresh that another request is making.
	if !hasKey {
		s.fetching.Lock()
	} else if !s.fetching.TryLock() {
		return found, nil
	}
	defer s.fetching.Unlock()
	s.refreshIfDue(ctx, hasKey)

	s.mu.Lock()
	renewed := !s.fetchedAt.Equal(fetchedAt)
	keys := s.keys
	lastErr := s.lastErr
	s.mu.Unlock()

	if renewed {
		found, _ = s.findCached(keyID, algorithm, accept)
	}

	namesKnownKey := keyID != "" && slices.ContainsFunc(keys, func(key publishedKey) bool { return key.KeyID == keyID })
	if found == nil && lastErr != nil && !namesKnownKey {
		return nil, fmt.Errorf("the keys of the issuer cannot be read: %w", lastErr)
	}
	return found, nil
}

// Name returns the issuer, or else the URL of the keys. It may contain credentials, which the event log removes.
func (s *Remote) Name() string { return s.name }

// Problem returns the error of the last fetch, or nil. After an error, the cached keys may be stale.
func (s *Remote) Problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastErr
}

// Dropped names the keys that the cached set lacks because they cannot be read, or returns "".
func (s *Remote) Dropped() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropped
}

// findCached returns the cached key that matches a token's header and that accept returns true for, or nil. A key need
// not have an ID. It also returns the time of the last successful fetch.
func (s *Remote) findCached(keyID, algorithm string, accept func(key any) bool) (_ any, fetchedAt time.Time) {
	s.mu.Lock()
	keys := s.keys
	fetchedAt = s.fetchedAt
	s.mu.Unlock()

	for _, key := range keys {
		idMatches := keyID == "" || key.KeyID == "" || key.KeyID == keyID
		algorithmMatches := key.Algorithm == "" || key.Algorithm == algorithm
		if idMatches && algorithmMatches && accept(key.Key) {
			return key.Key, fetchedAt
		}
	}
	return nil, fetchedAt
}

// signsForTenant reports whether the signing key of a token is valid for the Entra ID tenant in the token's tid claim.
func (s *Remote) signsForTenant(token *verifiedToken) bool {
	tenant, _ := token.claims["tid"].(string)
	s.mu.Lock()
	keys := s.keys
	s.mu.Unlock()
	return slices.ContainsFunc(keys, func(key publishedKey) bool {
		if !token.signedBy(key.Key) {
			return false
		}
		forAllTenants := key.issuer == "" || strings.Contains(strings.ToLower(key.issuer), TenantPlaceholder)
		return forAllTenants || strings.Contains(key.issuer, tenant)
	})
}

// refreshIfDue fetches the keys, unless that was attempted recently, or the caller has found its key and another
// request has renewed the set since. The caller holds s.fetching.
func (s *Remote) refreshIfDue(ctx context.Context, hasKey bool) {
	s.mu.Lock()
	notDue := time.Since(s.attemptedAt) < RetryInterval || (hasKey && time.Since(s.fetchedAt) < keysTTL)
	s.mu.Unlock()
	if notDue {
		return
	}

	set, err := s.fetch(context.WithoutCancel(ctx)) // other requests wait for the result

	s.mu.Lock()
	defer s.mu.Unlock()
	s.attemptedAt = time.Now()
	s.lastErr = err
	if err == nil {
		s.keys = set.keys
		s.dropped = set.Dropped
		s.fetchedAt = s.attemptedAt
	}
}

// fetch downloads the key set, after finding its URL by discovery if necessary.
func (s *Remote) fetch(ctx context.Context) (KeySet, error) {
	address, err := s.keysURL(ctx)
	if err != nil {
		return KeySet{}, err
	}

	var document json.RawMessage
	if err := s.getJSON(ctx, address, &document); err != nil {
		return KeySet{}, err
	}

	set, err := ParseKeySet(document)
	switch {
	case err != nil:
		return KeySet{}, fmt.Errorf("%s: %w", redactURL(address), err)
	case set.IsEmpty() && set.Dropped != "":
		return KeySet{}, fmt.Errorf("%s has no keys that can be read, only %s", redactURL(address), set.Dropped)
	case set.IsEmpty():
		return KeySet{}, errors.New(redactURL(address) + " has no keys")
	}
	return set, nil
}

// keysURL returns the URL of the key set: the configured one, or else that in the issuer's discovery document.
func (s *Remote) keysURL(ctx context.Context) (string, error) {
	if s.url != "" {
		return s.url, nil
	}

	var discovery struct {
		Issuer string `json:"issuer"`
		JWKS   string `json:"jwks_uri"`
	}
	discoveryURL := strings.TrimSuffix(s.issuer, "/") + "/.well-known/openid-configuration"
	if err := s.getJSON(ctx, discoveryURL, &discovery); err != nil {
		return "", err
	}
	if err := CheckDiscoveredIssuer(discovery.Issuer, s.issuer); err != nil {
		return "", err
	}
	if discovery.JWKS == "" {
		return "", errors.New("the discovery document has no jwks_uri")
	}
	return discovery.JWKS, nil
}

// getJSON fetches a JSON document and decodes it into dst. Its errors reach logs and modules, so their URLs are
// redacted.
func (s *Remote) getJSON(ctx context.Context, address string, dst any) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return redactError(err)
	}

	// Kubernetes offers its keys only as application/jwk-set+json.
	r.Header.Set("Accept", "application/json, application/jwk-set+json")
	res, err := s.client.Do(r)
	if err != nil {
		return redactError(err)
	}
	defer res.Body.Close() //nolint:errcheck // it was read

	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responded with %s", redactURL(address), res.Status)
	}

	data, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	if data, err = text.DecodeToUTF8(data); err == nil {
		err = json.Unmarshal(data, dst)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", redactURL(address), err)
	}
	return nil
}

// redactURL removes the parts of a URL that may hold credentials: the user information and the query.
func redactURL(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "an invalid URL"
	}
	u.User = nil
	u.RawQuery = ""
	return u.String()
}

// redactError redacts the URL in an error of net/http, which itself hides only the password.
func redactError(err error) error {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return &url.Error{Op: urlErr.Op, URL: redactURL(urlErr.URL), Err: urlErr.Err}
	}
	return err
}

package auth

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.uber.org/zap"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/event"
)

const (
	// defaultSessionTTL applies if the token response has no expires_in.
	defaultSessionTTL = time.Hour

	// metadataTTL is how long the discovery document is cached.
	metadataTTL = 10 * time.Minute

	// maxRenewals is how many sessions a node remembers for requests that still have an old cookie.
	maxRenewals = 1000

	// userInfoRetry is how soon a session is renewed again after it has lost the claims of UserInfo.
	userInfoRetry = 30 * time.Second

	// refreshTimeout limits the token request of a renewal. It is long because a provider that rotates refresh tokens
	// has spent the old one even if nobody waits for the response.
	refreshTimeout = 20 * time.Second

	// revocationTimeout is how long a logout waits for the revocation endpoint.
	revocationTimeout = 5 * time.Second
)

// provider is an OpenID provider, as seen by one client.
type provider struct {
	issuer string
	client *http.Client
	keys   *jwt.Remote // verifies the ID tokens of a multi-tenant issuer

	toPublic originMap // from the internal URL to the issuer, for the endpoints that browsers open

	logger atomic.Pointer[zap.Logger]       // from the newest configuration
	events atomic.Pointer[request.Reporter] // from the newest configuration

	droppedKeys atomic.Pointer[string] // see [jwt.KeySet.Dropped]; nil until the keys are fetched

	renewals *lru.Cache[string, *renewal] // by their key

	mu          sync.Mutex // held during discovery
	meta        *metadata
	lastAttempt time.Time // time of the last discovery
	lastErr     error     // error of the last discovery
}

// metadata is a discovery document.
type metadata struct {
	*oidc.Provider
	Issuer      string   `json:"issuer"`
	EndSession  string   `json:"end_session_endpoint"`
	Revocation  string   `json:"revocation_endpoint"`
	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
	// SendsIssuer is not a bool, so that a value of another type does not fail discovery.
	SendsIssuer any `json:"authorization_response_iss_parameter_supported"`
}

func (m *metadata) isMultiTenant() bool { return strings.Contains(m.Issuer, jwt.TenantPlaceholder) }

func newProvider(key issuerKey, client *http.Client, keys *jwt.Remote) *provider {
	renewals, _ := lru.New[string, *renewal](maxRenewals) // fails only if the size is not positive
	return &provider{
		issuer:   key.issuer,
		client:   client,
		keys:     keys,
		toPublic: newOriginMap(key.internalURL, key.issuer),
		renewals: renewals,
	}
}

// discover returns the cached metadata, refreshed if it is due. It keeps the old metadata if the provider is down.
func (p *provider) discover(ctx context.Context) (*metadata, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	interval := jwt.RetryInterval
	if p.meta != nil {
		interval = metadataTTL
	}
	if time.Since(p.lastAttempt) >= interval {
		meta, err := p.fetchMetadata(context.WithoutCancel(ctx)) // other requests wait for the result
		p.lastAttempt = time.Now()
		p.lastErr = err
		if err == nil {
			p.meta = meta
		}
	}

	p.reportAttempt(ctx, "OIDC discovery", p.lastErr)
	if p.meta == nil {
		return nil, fmt.Errorf("OpenID Connect discovery failed: %w", p.lastErr)
	}
	return p.meta, nil
}

// reportAttempt records the result of a call to the provider, in the namespace of the request.
func (p *provider) reportAttempt(ctx context.Context, task string, err error) {
	// Keep only the first line, because the libraries append the response's body, which may repeat a token.
	if err != nil {
		line, _, _ := strings.Cut(err.Error(), "\n")
		err = errors.New(line)
	}

	p.events.Load().RecordAttempt(ctx, p.subjectOf(ctx, task), err)
}

// subjectOf returns the subject of an event about the provider, in the namespace of the request.
func (p *provider) subjectOf(ctx context.Context, task string) event.Subject {
	subject := request.SubjectOf(ctx, task, p.issuer)
	if namespace, ok := ctx.Value(namespaceKey{}).(string); ok {
		subject.Namespace = namespace
	}
	return subject
}

// reportTokenRequest is [provider.reportAttempt] for a token request. It ignores what concerns only one user: an
// ended grant, a tenant that is not allowed, and a browser that has left.
func (p *provider) reportTokenRequest(ctx context.Context, task string, err error) {
	response, ok := errors.AsType[*tokenError](err)
	_, isForeignToken := errors.AsType[*jwt.InvalidError](err)
	if (ok && response.endsGrant()) || isForeignToken || errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	p.reportAttempt(ctx, task, err)
}

// namespaceKey is the key of the request's namespace in a context from [detach].
type namespaceKey struct{}

// detach returns a context for calls to the provider that may outlast the request of ctx. It has none of the request's
// variables, which must not be read after its end.
func detach(ctx context.Context) context.Context {
	return context.WithValue(context.Background(), namespaceKey{}, request.SubjectOf(ctx, "", "").Namespace)
}

// fetchMetadata downloads the discovery document, and checks its issuer.
func (p *provider) fetchMetadata(ctx context.Context) (*metadata, error) {
	// The library keeps this client to fetch the keys.
	ctx = oidc.ClientContext(ctx, withResponseFilter(p.client, p.normalizeKeySet))

	// The library's check of the issuer is disabled, because CheckDiscoveredIssuer replaces it.
	discovered, err := oidc.NewProvider(oidc.InsecureIssuerURLContext(ctx, p.issuer), p.issuer)
	if err != nil {
		return nil, err
	}

	meta := &metadata{Provider: discovered}
	if err := discovered.Claims(meta); err != nil {
		return nil, err
	}
	return meta, jwt.CheckDiscoveredIssuer(meta.Issuer, p.issuer)
}

// clientContext makes the libraries use the provider's HTTP client.
func (p *provider) clientContext(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, p.client)
}

// discoverEndpoints adds the provider's endpoints to config. It keeps the client's authentication method, unless the
// provider does not accept the secret in a header.
func (p *provider) discoverEndpoints(ctx context.Context, config *oauth2.Config) (*metadata, error) {
	meta, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}

	config.Endpoint.AuthURL = p.toPublic.applyToText(meta.Endpoint().AuthURL)
	config.Endpoint.TokenURL = meta.Endpoint().TokenURL
	if len(meta.AuthMethods) > 0 && !slices.Contains(meta.AuthMethods, "client_secret_basic") {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return meta, nil
}

// exchangeCode redeems an authorization code for a session. It verifies the ID token against the pending login, and
// adds the claims of the UserInfo endpoint.
func (p *provider) exchangeCode(
	ctx context.Context, config *oauth2.Config, code string, pending *login, tenants []string,
) (*session, error) {
	meta, err := p.discoverEndpoints(ctx, config)
	if err != nil {
		return nil, err
	}

	params := []oauth2.AuthCodeOption{oauth2.VerifierOption(pending.Verifier)}
	if pending.Tokens.Resource != "" {
		params = append(params, oauth2.SetAuthURLParam(paramResource, pending.Tokens.Resource))
	}
	token, err := config.Exchange(p.clientContext(ctx), code, params...)
	if err != nil {
		err = asTokenError(err, config)
		p.reportTokenRequest(ctx, "OIDC login", err)
		return nil, err
	}

	loggedIn, idToken, err := p.newSession(ctx, meta, config, token, tenants)
	p.reportTokenRequest(ctx, "OIDC login", err)
	switch {
	case err != nil:
		return nil, err
	case idToken == nil:
		return nil, errors.New("the response has no ID token")
	case !constantTimeEqual(idToken.Nonce, pending.Nonce):
		return nil, errors.New("the ID token has the wrong nonce")
	}

	if loggedIn.Refresh == "" && slices.Contains(config.Scopes, oidc.ScopeOfflineAccess) {
		p.logger.Load().Warn(
			"the provider sent no refresh token despite offline_access: it may need the parameter prompt=consent",
			zap.String("issuer", p.issuer),
		)
	}

	loggedIn.ID = rand.Text()
	loggedIn.keepAccessToken(token.AccessToken, pending.Tokens)
	info, _ := p.fetchUserInfo(ctx, meta, token, idToken.Subject, loggedIn.Resource)
	loggedIn.LoggedIn = time.Now()
	loggedIn.Confirmed = loggedIn.LoggedIn
	return loggedIn, loggedIn.storeExtraClaims(info, nil) // a new login has no old claims
}

// newSession verifies a token response, and returns its session. idToken is nil if the response has no ID token. With
// a multi-tenant issuer, tenants are the ones whose ID tokens are accepted.
func (p *provider) newSession(
	ctx context.Context, meta *metadata, config *oauth2.Config, token *oauth2.Token, tenants []string,
) (s *session, idToken *oidc.IDToken, err error) {
	now := time.Now()
	if token.Expiry.IsZero() {
		token.Expiry = now.Add(defaultSessionTTL)
	}
	// Renewal is due after three quarters of the token's lifetime.
	renewAt := now.Add(token.Expiry.Sub(now) * 3 / 4)
	// End is when the session expires.
	s = &session{Refresh: token.RefreshToken, Renew: renewAt, End: token.Expiry}
	s.IDToken, _ = token.Extra("id_token").(string)

	if s.IDToken == "" {
		return s, nil, nil
	}

	verifier := meta.Verifier(&oidc.Config{ClientID: config.ClientID, SkipIssuerCheck: meta.isMultiTenant()})
	idToken, err = verifier.Verify(p.clientContext(ctx), s.IDToken)
	if dropped := p.droppedKeys.Load(); dropped != nil && *dropped != "" {
		p.events.Load().Warn(ctx, p.subjectOf(ctx, "JWKS"), jwt.DroppedKeysMessage, *dropped)
	}

	if err == nil && meta.isMultiTenant() { // the library knows neither the issuers nor the keys of tenants
		rules := jwt.Rules{Keys: p.keys, Issuer: p.issuer, Tenants: tenants, Leeway: jwt.Leeway}
		_, err = rules.Verify(ctx, s.IDToken)
	}
	return s, idToken, err
}

// postRefreshToken makes the token request of a renewal. resource may be empty.
func (p *provider) postRefreshToken(
	ctx context.Context, config *oauth2.Config, token, resource string,
) (*oauth2.Token, error) {
	params := url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}}
	if resource != "" {
		params.Set(paramResource, resource)
	}

	// Unlike config.TokenSource, this package can add parameters. It allows other grant types than its own.
	refresh := clientcredentials.Config{
		ClientID:       config.ClientID,
		ClientSecret:   config.ClientSecret,
		TokenURL:       config.Endpoint.TokenURL,
		AuthStyle:      config.Endpoint.AuthStyle,
		EndpointParams: params,
	}
	patientClient := *p.client
	patientClient.Timeout = refreshTimeout

	renewed, err := refresh.Token(oidc.ClientContext(ctx, &patientClient))
	return renewed, asTokenError(err, config)
}

// redeemRefreshToken exchanges the refresh token of old for a renewed session. If the new ID token cannot be verified,
// as when the keys are unavailable, it returns both an error and a copy of old with the new refresh token, because the
// old refresh token may be spent.
func (p *provider) redeemRefreshToken(
	ctx context.Context, config *oauth2.Config, old *session, demand tokenDemand,
) (*session, error) {
	meta, err := p.discoverEndpoints(ctx, config)
	if err != nil {
		return nil, err
	}
	token, err := p.postRefreshToken(ctx, config, old.Refresh, demand.Resource)
	if err != nil {
		return nil, err
	}

	oldClaims, err := old.claims()
	if err != nil {
		return nil, err
	}
	// With a multi-tenant issuer, the new ID token must be for the same tenant as the old one.
	tenant, _ := oldClaims["tid"].(string)
	renewed, idToken, err := p.newSession(ctx, meta, config, token, []string{tenant})
	if err != nil {
		retry := *old
		retry.Refresh = token.RefreshToken
		return &retry, err
	}
	if idToken != nil && oldClaims["sub"] != idToken.Subject {
		return nil, errors.New("the refreshed ID token has another subject")
	}
	if idToken == nil { // a refresh response need not have one
		renewed.IDToken = old.IDToken
		renewed.Outdated = true // the old ID token may have outdated claims
	}

	renewed.Page = old.Page           // the page that the login led to
	renewed.Renewable = old.Renewable // the names of the claims that have come from UserInfo
	renewed.keepAccessToken(token.AccessToken, demand)

	info, refused := p.fetchUserInfo(ctx, meta, token, oldClaims["sub"], renewed.Resource)
	if err := renewed.storeExtraClaims(info, oldClaims); err != nil {
		return nil, err
	}

	renewed.LoggedIn = old.LoggedIn
	renewed.Confirmed = time.Now()

	// If UserInfo has failed, the claims that came from it earlier may be missing now, so renew again soon.
	lostUserInfo := info == nil && !refused && len(renewed.Renewable) > 0
	if retryAt := time.Now().Add(userInfoRetry); lostUserInfo && retryAt.Before(renewed.Renew) {
		renewed.Renew = retryAt
	}
	return renewed, nil
}

// fetchUserInfo returns the claims of the UserInfo endpoint, or nil. A failure is not fatal, because the access token
// may be restricted to another API. If it was requested for a resource, that is expected, and only sets refused.
func (p *provider) fetchUserInfo(
	ctx context.Context, meta *metadata, token *oauth2.Token, subject any, resource string,
) (claims map[string]json.RawMessage, refused bool) {
	if meta.UserInfoEndpoint() == "" {
		return nil, false
	}

	var status int
	client := withResponseFilter(p.client, func(res *http.Response) error {
		status = res.StatusCode
		return nil
	})
	info, err := meta.UserInfo(oidc.ClientContext(ctx, client), oauth2.StaticTokenSource(token))
	if resource != "" && (status == http.StatusUnauthorized || status == http.StatusForbidden) {
		return nil, true
	}

	if err == nil && info.Subject != subject {
		err = errors.New("UserInfo has another subject")
	}
	if err == nil {
		err = info.Claims(&claims)
	}

	p.reportAttempt(ctx, "OIDC UserInfo", err)
	if err != nil {
		p.logger.Load().Warn(
			"cannot fetch UserInfo; claims may be missing", zap.String("issuer", p.issuer), zap.Error(err),
		)
		return nil, false
	}
	return claims, false
}

// postRevocation asks the endpoint to revoke a refresh token. It authenticates the client as a token request does.
func (p *provider) postRevocation(ctx context.Context, config *oauth2.Config, endpoint, token string) error {
	ctx, cancel := context.WithTimeout(ctx, revocationTimeout)
	defer cancel()

	form := url.Values{"token": {token}, "token_type_hint": {"refresh_token"}}
	credentialsInForm := config.Endpoint.AuthStyle == oauth2.AuthStyleInParams
	if credentialsInForm {
		form.Set("client_id", config.ClientID)
		form.Set("client_secret", config.ClientSecret)
	}

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if !credentialsInForm {
		r.SetBasicAuth(url.QueryEscape(config.ClientID), url.QueryEscape(config.ClientSecret))
	}

	res, err := p.client.Do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()

	if res.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("the revocation endpoint responded with %d", res.StatusCode)
	}
	return nil
}

// endSessionURL returns the logout endpoint, or nil if the provider has none or is unreachable.
func (p *provider) endSessionURL(ctx context.Context) *url.URL {
	meta, err := p.discover(ctx)
	if err != nil || meta.EndSession == "" {
		return nil
	}
	end, err := url.Parse(p.toPublic.applyToText(meta.EndSession))
	if err != nil {
		return nil
	}
	return end
}

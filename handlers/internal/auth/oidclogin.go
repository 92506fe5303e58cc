package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/coreos/go-oidc/v3/oidc"
	"go.uber.org/zap"
	"golang.org/x/oauth2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
)

const (
	// loginTimeout is how long a user may take to log in.
	loginTimeout = time.Hour

	// maxReturnURL is the maximum length of the URL to return to after a login.
	maxReturnURL = 2000

	// maxSessionReturnURL is the lower maximum for a return URL that is kept in the session, which is sent with every
	// request.
	maxSessionReturnURL = 200

	// maxIDTokenHint is the maximum length of id_token_hint. Many servers reject a URL of 8 KiB.
	maxIDTokenHint = 4000

	// paramIDTokenHint carries the ID token in the URL of a logout.
	paramIDTokenHint = "id_token_hint"
)

// oauthClient serves one request with the current values of the secrets.
type oauthClient struct {
	*OIDC
	clientSecret string
	cookieSecret string // see [OIDC.currentCookieSecret]
	cookies      clientCookies
}

// sessionLookup gives a later step the session that an earlier one has found, and its claims.
type sessionLookup func(laterStep *oauthClient) (*session, map[string]any)

// sessionAndClaims returns a request's session and its claims. If there is none, the error is [errNoSession].
//
// The session cookie is later removed from the request, so the first call leaves the session in a request variable for
// later steps. The variable holds a function, so that {http.vars.*} cannot print it. The function gives it only to a
// step with the same issuer, client ID and cookie secret.
func (c *oauthClient) sessionAndClaims(
	w http.ResponseWriter, r *http.Request,
) (s *session, claims map[string]any, err error) {
	varName := "dgate.oidc." + c.cookies.qualify(c.Cookie)
	if lookup, ok := caddyhttp.GetVar(r.Context(), varName).(sessionLookup); ok {
		s, claims = lookup(c)
		if s != nil && c.tokens.isMetBy(s) && !c.isOverdue(s) && !c.isTooOld(s) {
			return s, claims, nil
		}
	} else {
		s = c.cookies.readSession(r)
	}

	s, err = c.updateSession(w, r, s)
	if err != nil {
		return nil, nil, err
	}

	claims, err = s.claims()
	caddyhttp.SetVar(r.Context(), varName, sessionLookup(func(laterStep *oauthClient) (*session, map[string]any) {
		if laterStep.Issuer != c.Issuer || laterStep.ClientID != c.ClientID ||
			!constantTimeEqual(laterStep.cookieSecret, c.cookieSecret) {
			return nil, nil
		}
		return s, claims
	}))
	return s, claims, err
}

// updateSession returns the current state of a request's session s, or [errNoSession] if s is nil or has ended. If the
// session is due for renewal, or lacks a token that the step forwards, it renews it at the provider and sets the new
// cookies.
func (c *oauthClient) updateSession(w http.ResponseWriter, r *http.Request, s *session) (*session, error) {
	switch {
	case s == nil:
		return nil, errNoSession
	case c.isTooOld(s):
		return nil, fmt.Errorf("%w, because it has reached max_session", errNoSession)
	case s.Refresh == "" && c.isOverdue(s):
		return nil, fmt.Errorf("%w, because it has reached renew_after without a refresh token", errNoSession)
	case time.Now().Before(s.Renew) && c.tokens.isMetBy(s) && !c.isOverdue(s):
		return s, nil
	case s.Refresh == "" && c.canUse(s): // without a refresh token, a session lasts until its end
		return s, nil
	case s.Refresh == "":
		return nil, errNoSession
	}

	renewed, err := c.renew(r.Context(), s)
	if err != nil || renewed == s {
		return renewed, err
	}

	if err := c.cookies.setSession(w, r, renewed); err != nil {
		c.provider.logger.Load().Warn("ended a session that has outgrown its cookies", zap.Error(err))
		c.cookies.endSession(w, r)
		return nil, errNoSession
	}
	return renewed, nil
}

// oauthConfig returns the OAuth configuration, without the URLs of the endpoints.
func (c *oauthClient) oauthConfig(redirectURL string) *oauth2.Config {
	authStyle := oauth2.AuthStyleInHeader
	if c.SecretInBody {
		authStyle = oauth2.AuthStyleInParams
	}

	return &oauth2.Config{
		Endpoint:     oauth2.Endpoint{AuthStyle: authStyle},
		ClientID:     c.ClientID,
		ClientSecret: c.clientSecret,
		RedirectURL:  redirectURL,
		Scopes:       append([]string{oidc.ScopeOpenID}, c.Scopes...),
	}
}

// beginLogin redirects a browser to the provider's login page, and stores the pending login in a cookie. A client that
// is not a browser gets 401 with the reason.
func (c *oauthClient) beginLogin(w http.ResponseWriter, r *http.Request, reason error) error {
	if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept"), "text/html") {
		return caddyhttp.Error(http.StatusUnauthorized, reason)
	}
	if err := c.checkCookieHost(r); err != nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, err)
	}

	config := c.oauthConfig(requestedOrigin(r) + c.Callback)
	meta, err := c.provider.discoverEndpoints(r.Context(), config)
	if err == nil && meta.isMultiTenant() && len(c.Tenants) == 0 {
		err = errors.New("the issuer is multi-tenant: list the allowed tenant IDs in tenants")
	}
	if err != nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, err)
	}

	pending := login{
		Verifier: oauth2.GenerateVerifier(),
		Nonce:    rand.Text(),
		Return:   originalURL(r).RequestURI(), // the page to return to after the login
		End:      time.Now().Add(loginTimeout),
		Demands:  c.assurance, // how recent and how strong the login must be
		Tokens:   c.tokens,
	}
	if !strings.HasPrefix(pending.Return, "/") || len(pending.Return) > maxReturnURL {
		pending.Return = "/"
	}

	state := rand.Text()
	c.cookies.setLogin(w, r, c.Callback, state, &pending)

	params := []oauth2.AuthCodeOption{oidc.Nonce(pending.Nonce), oauth2.S256ChallengeOption(pending.Verifier)}
	for name, value := range c.Params {
		if name == "client_secret" { // a stored step may have this defect
			continue
		}
		params = append(params, oauth2.SetAuthURLParam(name, value))
	}
	redirect(w, r, config.AuthCodeURL(state, params...))
	return nil
}

// finishLogin handles the callback from the provider. It exchanges the code for a session, stores that in cookies, and
// redirects to the page where the login began.
func (c *oauthClient) finishLogin(w http.ResponseWriter, r *http.Request) error {
	query := originalURL(r).Query()
	pending := c.cookies.takeLogin(w, r, c.Callback, query.Get("state"))
	if pending == nil || time.Now().After(pending.End) {
		return c.handleUnknownLogin(w, r)
	}

	s, err := c.sessionFromCallback(r, query, pending)
	if err != nil {
		return err
	}

	s.LastLogout = c.cookies.lastLogout(r)
	if len(pending.Return) <= maxSessionReturnURL {
		s.Page = pending.Return
	}
	if err := c.cookies.setSession(w, r, s); err != nil {
		return caddyhttp.Error(http.StatusBadGateway, err)
	}
	// The origin keeps a path such as //example.com from naming a host.
	redirect(w, r, requestedOrigin(r)+pending.Return)
	return nil
}

// handleUnknownLogin handles a callback without a pending login. The Back button repeats a finished callback, and
// another tab may have logged in meanwhile, so a user with a session goes to the page to which its login led.
func (c *oauthClient) handleUnknownLogin(w http.ResponseWriter, r *http.Request) error {
	s, _ := c.updateSession(w, r, c.cookies.readSession(r)) // only whether there is a session matters
	if s == nil {
		return rejectUnknownLogin(w, r)
	}

	page := cmp.Or(s.Page, "/")
	if page == c.Callback {
		return rejectUnknownLogin(w, r)
	}
	redirect(w, r, requestedOrigin(r)+page)
	return nil
}

// sessionFromCallback checks the query of a callback, and exchanges its code for a session that meets the demands of
// the pending login. An error carries the status for the client.
func (c *oauthClient) sessionFromCallback(r *http.Request, query url.Values, pending *login) (*session, error) {
	if err := c.checkCallbackIssuer(r.Context(), query.Get("iss")); err != nil {
		return nil, caddyhttp.Error(http.StatusBadGateway, err)
	}
	if problem := query.Get("error"); problem != "" {
		err := fmt.Errorf("the provider rejected the login: %q %q", problem, query.Get("error_description"))
		return nil, caddyhttp.Error(http.StatusForbidden, err)
	}

	config := c.oauthConfig(requestedOrigin(r) + c.Callback)
	s, err := c.provider.exchangeCode(r.Context(), config, query.Get("code"), pending, c.Tenants)
	if _, ok := errors.AsType[*jwt.InvalidError](err); ok {
		return nil, caddyhttp.Error(http.StatusForbidden, err)
	}
	if err != nil {
		return nil, caddyhttp.Error(http.StatusBadGateway, fmt.Errorf("the code exchange failed: %w", err))
	}

	claims, err := s.claims()
	if err != nil {
		return nil, caddyhttp.Error(http.StatusBadGateway, err)
	}
	// Reject a login that is weaker or older than the step demands. Otherwise the page to which the user returns would
	// start another login, in an endless loop.
	if err := pending.Demands.check(claims); err != nil {
		return nil, caddyhttp.Error(http.StatusForbidden, err)
	}
	return s, nil
}

// checkCallbackIssuer checks the parameter iss of a callback. It is required if the provider advertises it (RFC 9207).
func (c *oauthClient) checkCallbackIssuer(ctx context.Context, issuer string) error {
	if issuer != "" && !c.isIssuer(issuer) {
		return fmt.Errorf("the callback is from another issuer, %q", issuer)
	}

	meta, err := c.provider.discover(ctx)
	if err == nil && issuer == "" && meta.SendsIssuer == true { // the metadata may hold any JSON value here
		return errors.New("the callback lacks the parameter iss, which the provider advertises")
	}
	return err
}

// isIssuer reports whether issuer is the configured one, or that of an allowed tenant.
func (c *oauthClient) isIssuer(issuer string) bool {
	return issuer == c.Issuer || slices.ContainsFunc(c.Tenants, func(tenant string) bool {
		return issuer == jwt.TenantIssuer(c.Issuer, strings.ToLower(tenant))
	})
}

// logOut ends the session, revokes its refresh token, and redirects to [oauthClient.logoutDestination], if there is
// one.
func (c *oauthClient) logOut(w http.ResponseWriter, r *http.Request) error {
	s := c.cookies.readSession(r)
	c.cookies.markLogout(w, s)
	c.cookies.endSession(w, r)
	if s != nil && s.Refresh != "" && !c.SkipRevocation {
		c.revokeInTime(r.Context(), s)
	}

	if destination := c.logoutDestination(r, s); destination != "" {
		redirect(w, r, destination)
		return nil
	}
	w.Header().Set("Cache-Control", "no-store")
	_, err := fmt.Fprintln(w, "You are logged out.")
	return err
}

// logoutDestination returns the URL of the provider's logout endpoint, or else that of the configured page after a
// logout, or else "". s is the session that has ended, and may be nil.
func (c *oauthClient) logoutDestination(r *http.Request, s *session) string {
	page := c.LoggedOut
	if strings.HasPrefix(page, "/") {
		page = requestedOrigin(r) + page
	}
	logoutURL := c.provider.endSessionURL(r.Context())
	if logoutURL == nil {
		return page
	}

	query := logoutURL.Query()
	query.Set("client_id", c.ClientID)
	if s != nil && len(s.IDToken) <= maxIDTokenHint { // without it, the provider may ask for confirmation
		query.Set(paramIDTokenHint, s.IDToken)
	}
	if page != "" {
		query.Set("post_logout_redirect_uri", page)
		query.Set("logout_uri", page) // Amazon Cognito's name for it
	}
	logoutURL.RawQuery = query.Encode()
	return logoutURL.String()
}

// redirect sends a redirect that must not be cached.
func redirect(w http.ResponseWriter, r *http.Request, to string) {
	w.Header().Set("Cache-Control", "no-store")
	http.Redirect(w, r, to, http.StatusSeeOther) //nolint:gosec // it leads to the provider, or back to this origin
}

// originalURL returns the request URL before any rewrite.
func originalURL(r *http.Request) *url.URL {
	if original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request); ok {
		return original.URL
	}
	return r.URL
}

// requestedOrigin returns the scheme and host that the browser requested.
func requestedOrigin(r *http.Request) string { return request.Origin(r).String() }

func constantTimeEqual(a, b string) bool {
	return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1
}

// unknownLoginPage offers a link instead of redirecting, which would loop in a browser that blocks cookies.
const unknownLoginPage = `<!doctype html><meta charset="utf-8"><title>Login expired</title>
<p>Sorry, this login did not begin in this browser, or too long ago. <a href="/">Open the site</a> to log in again.
<p>If you came from a bookmark, bookmark the site instead of its login page.
`

// rejectUnknownLogin rejects a callback without a pending login. A browser gets unknownLoginPage, unless the site has
// error pages of its own.
func rejectUnknownLogin(w http.ResponseWriter, r *http.Request) error {
	err := errors.New("this login did not begin in this browser, or too long ago; open the page again")
	server, _ := r.Context().Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !strings.Contains(r.Header.Get("Accept"), "text/html") || (server != nil && server.Errors != nil) {
		return caddyhttp.Error(http.StatusBadRequest, err)
	}

	request.StateOf(r).Reason = err.Error()
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusBadRequest)
	_, err = io.WriteString(w, unknownLoginPage)
	return err
}

package adminext

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/drain"
)

func init() { caddy.RegisterModule(new(Site)) }

// Site serves the admin API on a site, under `/dgate/` as on Caddy's admin endpoint. Requests for
// other paths go to the next handler.
//
// Without authentication, anyone who reaches it can change every resource and read every document.
// Require tokens, or authenticate in front of it with `dgate_oidc`, `basic_auth`, `forward_auth` or client
// certificates; a remotely reachable server with none of these logs a warning. Cross-origin writes
// from browsers are rejected. To prevent DNS rebinding, a site without authentication accepts browser requests only for
// `localhost` or an IP address.
//
// A request with a stored token (a `token` resource) is limited to that token's role and namespaces.
// With `roles`, logged-in users are limited in the same way. Any other accepted request has full access.
type Site struct {
	// Static tokens. Requests must send one of these, or a stored token, as `Authorization: Bearer
	// <token>`. Placeholders such as `{env.DGATE_ADMIN_TOKEN}` are replaced when the configuration is
	// loaded. The health checks `/dgate/healthz`, `/dgate/health`, `/dgate/readyz`,
	// `/dgate/readyz/traffic` and `/dgate/readyz/startup` need no token.
	// Default: none, and no token is required.
	Tokens []string `json:"tokens,omitempty"`
	// Require a token even if no static tokens are configured, so that only stored tokens grant access.
	RequireToken bool `json:"require_token,omitempty"`
	// Roles for users who have logged in with `dgate_oidc`. A user gets the highest role that matches, in the
	// namespaces of all matching entries with that role. Everyone else needs a token. Default: none, and every user
	// has full access.
	Roles []RoleGrant `json:"roles,omitempty"`

	handler         *Handler
	closing         context.Context     // done when the server stops accepting connections
	tokenHashes     [][sha256.Size]byte // SHA-256 hashes of Tokens
	unauthenticated bool                // no known authentication applies
	hasOuterAuth    bool                // an authentication handler runs first, and may own the bearer token
}

// CaddyModule implements [caddy.Module].
func (*Site) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_admin", New: func() caddy.Module { return new(Site) }}
}

// Provision implements [caddy.Provisioner]. It validates the roles, hashes the static tokens, and warns if the API is
// open to other machines.
func (s *Site) Provision(ctx caddy.Context) error {
	if err := s.checkRoles(); err != nil {
		return err
	}
	if err := s.hashTokens(ctx); err != nil {
		return err
	}

	s.handler = New(appLookup(ctx), ctx.Logger())
	server, hasServer := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	s.closing = ctx
	if hasServer {
		s.closing = drain.ShutdownContext(ctx, server)
	}

	if !s.requiresCredentials() {
		s.hasOuterAuth = hasServer && followsAuthenticator(ctx, server)
		s.unauthenticated = !s.hasOuterAuth && (!hasServer || !requiresClientCertificates(server))
	}
	if hasServer && s.unauthenticated {
		warnIfOpen(ctx, server)
	}
	return nil
}

// hashTokens expands the placeholders in s.Tokens and fills s.tokenHashes. If a placeholder expands to nothing, the
// error names the placeholder. Errors never include a token's value.
func (s *Site) hashTokens(ctx caddy.Context) error {
	repl := caddy.NewReplacer()
	for i, configured := range s.Tokens {
		const errOnEmpty, errOnUnknown = true, true
		token, err := repl.ReplaceOrErr(configured, errOnEmpty, errOnUnknown)
		if err != nil {
			return fmt.Errorf("token: %w", err)
		}

		// Remove any spaces, quotes and byte-order mark around the token, as bearerToken does for requests.
		token, err = text.DecodeCredential(token)
		if err != nil && strings.HasPrefix(configured, "{file.") {
			return fmt.Errorf("token %s: %w", configured, err)
		}
		if err != nil {
			return fmt.Errorf("token %d: %w", i+1, err)
		}
		if token == "" || strings.ContainsAny(token, " \t\r\n") {
			return errors.New("a token must not be empty or contain spaces")
		}
		if resource.IsUnexpandedReference(token) {
			ctx.Logger().Warn("token " + resource.UnexpandedProblem)
		}
		s.tokenHashes = append(s.tokenHashes, sha256.Sum256([]byte(token)))
	}
	return nil
}

// warnIfOpen logs a warning if a site without credentials of its own gives full access to clients on other machines:
// either to all of them, or to every user who can log in with dgate_oidc.
func warnIfOpen(ctx caddy.Context, server *caddyhttp.Server) {
	addresses := publicAddresses(server.Listen)
	switch login := precedingOIDCLogin(ctx, server); {
	case len(addresses) == 0: // only this machine can reach the site
	case login == nil:
		ctx.Logger().Warn(
			"ANYBODY WHO REACHES THIS SERVER CAN CHANGE ITS RESOURCES: dgate_admin has no token, and no "+
				"known authentication handler precedes it; add dgate_admin { require_token } or { token "+
				"{env.DGATE_ADMIN_TOKEN} }, or basic_auth, or bind the site to 127.0.0.1",
			zap.Strings("listen", addresses),
		)
	case len(login.Claims) == 0: // the login does not restrict users by their claims
		ctx.Logger().Warn(
			"every user who can log in at the provider has full access to dgate_admin; add a line such as "+
				"claim groups gateway-admins to dgate_oidc, or a role to dgate_admin",
			zap.Strings("listen", addresses),
		)
	}
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (s *Site) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if !strings.HasPrefix(r.URL.EscapedPath(), "/"+pathPrefix+"/") {
		return next.ServeHTTP(w, r)
	}
	creds, err := s.admit(r)
	if err != nil {
		rep, _ := errorReply(err)
		const hiddenIndex = 0 // a rejected caller must learn nothing about the store
		rep.write(w, hiddenIndex)
		return nil
	}

	const viaSite = true
	s.handler.serveUntil(s.closing, viaSite, w, withSiteCredentials(r, creds))
	return nil
}

// requiresCredentials reports whether requests need a token or a role.
func (s *Site) requiresCredentials() bool {
	return len(s.tokenHashes) > 0 || s.RequireToken || len(s.Roles) > 0
}

// admit returns the credentials in r, or an error if r must not reach the API. It verifies only the static tokens in
// s.Tokens. Any other bearer token is verified later, by [call.identifyCaller].
func (s *Site) admit(r *http.Request) (siteCredentials, error) {
	// Caddy's matchers see the decoded, cleaned path. With dot segments, a request could be authenticated for a
	// different path than the one served here.
	for segment := range strings.SplitSeq(r.URL.Path, "/") {
		if segment == "." || segment == ".." {
			return siteCredentials{}, resource.Errorf(
				resource.BadRequest, "the path must not contain . or .. segments, even percent-encoded",
			)
		}
	}

	token := bearerToken(r)
	// Only anonymous requests need the check for DNS rebinding, because an attacker's page has no credentials.
	anonymous := token == "" && authenticatedUser(r) == "" && !hasClientCertificate(r)
	switch {
	case s.unauthenticated && anonymous && fromBrowser(r) && !isRebindingSafe(r.Host):
		return siteCredentials{}, errorWithStatus(
			http.StatusForbidden,
			resource.Unauthorized,
			"browsers may only use localhost or an IP address here: dgate_admin has no token",
		)
	case isPublicRequest(r):
		return siteCredentials{}, nil
	case s.isStaticToken(token):
		return siteCredentials{hasStaticToken: true}, nil
	case token != "" || !s.requiresCredentials():
		return siteCredentials{unverifiedBearer: token, hasOuterAuth: s.hasOuterAuth}, nil
	case len(s.Roles) > 0:
		granted, err := s.rightsOfUser(r)
		return siteCredentials{userRights: granted}, err
	case s.RequireToken:
		return siteCredentials{}, resource.Errorf(
			resource.Unauthorized,
			"a bearer token is needed: Authorization: Bearer <token>. Create the first one locally on the node, "+
				"where Caddy's admin endpoint needs none: dgate-cli token create <name> role=admin",
		)
	}
	return siteCredentials{}, resource.Errorf(
		resource.Unauthorized,
		"a bearer token is needed: Authorization: Bearer <token>",
	)
}

// fromBrowser reports whether a request has an Origin or Sec-Fetch-Site header. Browsers send at least one of these
// with every write, and with every read over TLS.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
}

// isRebindingSafe reports whether a host is localhost or an IP address. Any other name allows DNS rebinding: its owner
// could serve a page, and then point the name at this server so that the page can call the API.
func isRebindingSafe(hostport string) bool {
	host := (&url.URL{Host: hostport}).Hostname()
	_, err := netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost")
}

// bearerToken returns the request's bearer token, or "".
func bearerToken(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return text.CleanCredential(token)
}

// isStaticToken reports, in constant time, whether token is one of the static tokens.
func (s *Site) isStaticToken(token string) bool {
	given := sha256.Sum256([]byte(token))
	found := 0
	for _, sum := range s.tokenHashes {
		found |= subtle.ConstantTimeCompare(sum[:], given[:])
	}
	return found == 1
}

// isPublicRequest reports whether a request needs no token.
func isPublicRequest(r *http.Request) bool {
	e, err := (&call{r: r}).findEndpoint()
	return (err == nil && e.requiredPermission == permPublic) || isConsolePageRequest(r)
}

var (
	_ caddy.Provisioner           = (*Site)(nil)
	_ caddyhttp.MiddlewareHandler = (*Site)(nil)
)

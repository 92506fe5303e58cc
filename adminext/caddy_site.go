package adminext

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/drain"
)

func init() { caddy.RegisterModule(new(Site)) }

// Site serves the admin API on a site, under `/dgate/` as on Caddy's admin endpoint. Requests for
// other paths go to the next handler.
//
// A request needs a token, unless it comes directly from this machine, or an earlier handler has accepted it:
// `basic_auth`, `forward_auth`, `dgate_ip` with `allow`, or `dgate_oidc` with a `claim`. A client certificate that the
// site trusts counts too. Cross-origin writes from browsers are rejected. To prevent DNS rebinding, browsers without
// credentials must use `localhost` or an IP address.
//
// A request with a stored token (a `token` resource) is limited to that token's role and namespaces.
// With `roles`, logged-in users are limited in the same way. Any other accepted request has full access.
type Site struct {
	// Static tokens. Requests must send one of these, or a stored token, as `Authorization: Bearer
	// <token>`. Placeholders such as `{env.DGATE_ADMIN_TOKEN}` are replaced when the configuration is
	// loaded. The health checks `/dgate/healthz`, `/dgate/health`, `/dgate/readyz`,
	// `/dgate/readyz/traffic` and `/dgate/readyz/startup` need no token.
	// Default: none, and local or authenticated requests need no token.
	Tokens []string `json:"tokens,omitempty"`
	// Require a token even if no static tokens are configured, so that only stored tokens grant access.
	RequireToken bool `json:"require_token,omitempty"`
	// Roles for users who have logged in with `dgate_oidc`. A user gets the highest role that matches, in the
	// namespaces of all matching entries with that role. Everyone else needs a token. Default: none, and every user
	// who has the claims that `dgate_oidc` requires has full access.
	Roles []RoleGrant `json:"roles,omitempty"`

	handler      *Handler
	closing      context.Context     // done when the server stops accepting connections
	tokenHashes  [][sha256.Size]byte // SHA-256 hashes of Tokens
	certificates certificateRules
}

// CaddyModule implements [caddy.Module].
func (*Site) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_admin", New: func() caddy.Module { return new(Site) }}
}

// Provision implements [caddy.Provisioner]. It validates the roles, and hashes the static tokens.
func (s *Site) Provision(ctx caddy.Context) error {
	if err := s.checkRoles(); err != nil {
		return err
	}
	if err := s.hashTokens(ctx); err != nil {
		return err
	}

	s.handler = New(appLookup(ctx), ctx.Logger())
	s.closing = ctx
	if server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); ok {
		s.closing = drain.ShutdownContext(ctx, server)
		s.certificates = certificateRulesOf(server)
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

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (s *Site) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if !strings.HasPrefix(r.URL.EscapedPath(), "/"+pathPrefix+"/") {
		return next.ServeHTTP(w, r)
	}
	creds, err := s.admit(r)
	if err != nil {
		if isLoggedInWithOIDC(r) {
			err = &loginError{err, logoutPathOf(r)}
		}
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
	switch {
	case isPublicRequest(r):
		return siteCredentials{}, nil
	case s.isStaticToken(token):
		return siteCredentials{hasStaticToken: true}, nil
	case token != "":
		return siteCredentials{unverifiedBearer: token, hasOuterAuth: !s.requiresCredentials() && hasOuterAuth(r)}, nil
	case !s.requiresCredentials():
		return siteCredentials{}, s.admitWithoutToken(r)
	case len(s.Roles) > 0:
		granted, err := s.rightsOfUser(r)
		return siteCredentials{userRights: granted}, err
	case s.RequireToken:
		return siteCredentials{}, errFirstTokenNeeded()
	}
	return siteCredentials{}, resource.Errorf(
		resource.Unauthorized,
		"a bearer token is needed: Authorization: Bearer <token>",
	)
}

// errFirstTokenNeeded is the error for a request without a token, to a site that accepts stored tokens.
func errFirstTokenNeeded() error {
	return resource.Errorf(
		resource.Unauthorized,
		"a bearer token is needed: Authorization: Bearer <token>. Create the first one locally on the node, "+
			"where Caddy's admin endpoint needs none: dgate-cli token create <name> role=admin",
	)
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

package adminext

import (
	"cmp"
	"context"
	"encoding/hex"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// sourceHeader names the kind of client that makes a change.
const sourceHeader = "X-DGate-Source"

// sources are the valid values of sourceHeader.
var sources = []string{"command", "file", "import", "console"}

// logoutPathVariable is the request variable in which dgate_oidc leaves its logout path for a user with a session.
const logoutPathVariable = "dgate.logout"

// staticTokenAuthor is the author name that the history records for a static token. Static tokens have no name of their
// own.
const staticTokenAuthor = "token"

// siteCredentials holds the credentials that a [Site] found in a request.
type siteCredentials struct {
	// hasStaticToken is true if the request has a static token from the configuration.
	hasStaticToken bool
	// unverifiedBearer is the request's bearer token if that is not a static token, and "" otherwise.
	unverifiedBearer string
	// hasOuterAuth is true if a handler before the site has accepted the request, so the bearer token may be its own.
	hasOuterAuth bool
	// userRights is what [Site.Roles] gives the user, or nil if that option does not apply.
	userRights *rights
}

type siteCredentialsKey struct{}

// withSiteCredentials returns a copy of r whose context holds creds, which marks the request as received by a [Site].
func withSiteCredentials(r *http.Request, creds siteCredentials) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), siteCredentialsKey{}, creds))
}

// siteCredentialsOf returns the value set by [withSiteCredentials], and whether a [Site] received the request.
func siteCredentialsOf(r *http.Request) (creds siteCredentials, viaSite bool) {
	creds, viaSite = r.Context().Value(siteCredentialsKey{}).(siteCredentials)
	return creds, viaSite
}

// identifyCaller sets c.rights to the caller's permissions:
//
//   - A caller whose bearer token matches a token resource gets that token's role and namespaces.
//   - A user whom a handler before the [Site] has authenticated gets what [Site.Roles] grants, if that option applies.
//   - Any other caller gets full access, because the Site or Caddy's admin endpoint has admitted it.
//
// It rejects an expired token, and an unknown one unless that was meant for the handler before the Site.
func (c *call) identifyCaller() error {
	c.rights = rights{Author: authorName(c.r), Role: resource.RoleAdmin, Namespaces: []string{resource.AllNamespaces}}
	creds, _ := siteCredentialsOf(c.r)
	if creds.userRights != nil {
		c.rights = *creds.userRights
	}

	if claims := verifiedClaimsOf(c.r); claims != nil && !creds.hasStaticToken {
		// The email claim can be trusted: the dgate_oidc handler removes it if the provider marks it as unverified.
		c.rights.Person = cmp.Or(claims.Text("email"), claims.Text("preferred_username"))
	}
	if creds.unverifiedBearer == "" {
		return nil
	}

	token, err := c.lookUpToken(creds.unverifiedBearer)
	if err != nil {
		return err
	}
	if token == nil {
		// The token was meant for the handler before the Site if that handler has authenticated a user, or if the
		// token lacks the prefix of those that DGate generates.
		if creds.hasOuterAuth && (authenticatedUser(c.r) != "" || !resource.LooksLikeKeyText(creds.unverifiedBearer)) {
			return nil
		}
		return resource.Errorf(resource.Unauthorized, "unknown or deleted bearer token")
	}
	if token.ExpiresAt.HasPassed(clock.Now()) {
		return errTokenExpired(token)
	}

	c.rights = rights{Author: "token/" + token.Name, Role: token.Role, Namespaces: token.Namespaces, token: token}
	return nil
}

func errTokenExpired(token *resource.Token) error {
	return resource.Errorf(resource.Unauthorized, "the token %s has expired", token.Name)
}

// lookUpToken returns the stored token that matches a bearer token, or nil. In a cluster, it confirms a match after
// this node has caught up, because until then the node may hold a token that the cluster has deleted.
func (c *call) lookUpToken(bearer string) (*resource.Token, error) {
	ctx, cancel := context.WithTimeout(c.r.Context(), maxWait)
	defer cancel()
	db, err := c.app.State(ctx)
	if err != nil {
		return nil, err
	}

	token, err := findStoredToken(db, bearer)
	if token == nil {
		return token, err
	}
	if resource.IsUnexpandedReference(bearer) { // the store has only its hash, so this is the first chance to tell
		return nil, resource.Errorf(resource.Unauthorized, "the token %s", resource.UnexpandedProblem)
	}

	if err := c.app.AwaitResources(ctx); err != nil {
		return nil, resource.Errorf(resource.Overloaded, "stored tokens cannot be verified: %v", err)
	}
	return findStoredToken(db, bearer)
}

// recheckToken checks the caller's token again during a long-running request. It returns an error if the token has been
// changed or deleted, or has expired.
func (c *call) recheckToken() error {
	before := c.rights.token
	if before == nil {
		return nil
	}

	if err := c.identifyCaller(); err != nil {
		return err
	}
	if current := c.rights.token; current == nil || current.Version != before.Version {
		return resource.Errorf(resource.Unauthorized, "the token %s was changed", before.Name)
	}

	return nil
}

// findStoredToken returns the stored token that matches a bearer token, or nil. It looks the token up by hash to
// prevent timing attacks.
func findStoredToken(db *state.DB, bearer string) (token *resource.Token, err error) {
	hash := resource.HashKey(bearer)
	err = db.View(func(r *state.Reader) error {
		// Each token claims the hash of its text as a unique value, outside any namespace.
		record, found, err := r.ClaimOwner("token", "", hex.EncodeToString(hash[:]))
		if err != nil || !found {
			return err
		}

		obj, err := record.Object()
		if err == nil {
			token = obj.(*resource.Token)
		}
		return err
	})
	return token, err
}

// origin returns the request's author and source, for the history.
func (c *call) origin() state.Origin {
	o := state.Origin{Author: c.rights.Author, Person: c.rights.Person}
	if source := c.r.Header.Get(sourceHeader); slices.Contains(sources, source) {
		o.Source = source
	}
	return o
}

// authorName returns the name that the history records for a caller without a token resource. In order of preference,
// that is "token" for a static token, the user ID set by an authentication handler, or the subject of the client
// certificate. It returns "" for unauthenticated requests.
func authorName(r *http.Request) string {
	if creds, _ := siteCredentialsOf(r); creds.hasStaticToken {
		return staticTokenAuthor
	}
	if name := authenticatedUser(r); name != "" {
		return name
	}
	if hasClientCertificate(r) {
		return r.TLS.VerifiedChains[0][0].Subject.String()
	}
	return ""
}

// authenticatedUser returns the user ID set by an authentication handler, or "".
func authenticatedUser(r *http.Request) string {
	repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	if !ok {
		return ""
	}
	name, _ := repl.GetString("http.auth.user.id")
	return name
}

// hasClientCertificate reports whether a request has a verified client certificate.
func hasClientCertificate(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

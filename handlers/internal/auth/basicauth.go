package auth

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// refusedUserField is the log field for a user of the file who has sent a wrong password.
const refusedUserField = "refused_user"

// basicAuth admits requests that have the name and password of a user in an htpasswd file. Other requests get 401, and
// browsers ask for a password. Open streams and WebSockets end when their user is removed, or gets another password.
//
// Later steps can use the placeholder `{http.auth.user.id}` (the name). The access log records it as `user_id`. If
// a user of the file sends a wrong password, the name is in `refused_user` in the object `dgate` instead.
type basicAuth struct {
	// Name of the secret that holds the htpasswd file. Hashes can be `$apr1$`, or bcrypt with a cost up to 14.
	// Required.
	Secret string `json:"secret,omitempty"`

	// Name of the protected area. A browser remembers one password for each realm of a site. Default: `restricted`.
	Realm string `json:"realm,omitempty"`

	// Leave the Authorization header, with the password, in the upstream request. Default: false.
	Forward bool `json:"forward,omitempty"`

	env            *policy.Env
	challenge      string // the value of WWW-Authenticate
	identityMethod identity.Method
	files          htpasswdCache
}

// BasicAuthSpec describes the policy basic-auth.
func BasicAuthSpec() policy.Spec {
	return policy.Spec{
		Name:    policyinfo.BasicAuth,
		Example: "basic-auth: { secret: staff }",
		New:     func(env *policy.Env) policy.Handler { return &basicAuth{env: env} },
		Traits: policy.Traits{
			Phase:             policy.PhaseAuthentication,
			Guard:             policy.KnownGuard,
			Rehearsal:         policy.Run,
			KeepsRequest:      true,
			Access:            policy.Access{Neutral: []string{"realm", "forward"}},
			CredentialHeaders: []string{authorization},
		},
	}
}

// Provision implements [caddy.Provisioner].
func (b *basicAuth) Provision(caddy.Context) error {
	if b.Secret == "" {
		return policy.OptionError("secret", "is required: the name of a secret that holds an htpasswd file. "+
			`To list the users in the step instead, write "caddy: basic_auth …"`)
	}
	// The error does not repeat the text, which may be the file itself.
	named := resource.Secret{Name: b.Secret, Namespace: resource.DefaultNamespace, Data: "any"}
	if named.Validate() != nil {
		return policy.OptionError("secret", "must be the name of a secret: store the htpasswd file in one")
	}
	if !httpguts.ValidHeaderFieldValue(b.Realm) {
		return policy.OptionError("realm", "must be one line without control characters")
	}

	realm := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(cmp.Or(b.Realm, "restricted"))
	b.challenge = `Basic realm="` + realm + `", charset="UTF-8"`

	issuer := policyinfo.BasicAuth + ":" + b.Secret
	b.identityMethod = identity.Method{Signer: issuer, Label: issuer, NamesNoConsumers: true}
	return nil
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (b *basicAuth) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	reqState := request.StateOf(r)
	reqState.MarkUncacheable() // the response depends on the user, so caches must not share it

	file, err := b.files.get(r.Context(), b.env.Secrets, reqState.Namespace, b.Secret)
	if err != nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, err)
	}
	if len(file.hashes) == 0 {
		return caddyhttp.Error(
			http.StatusServiceUnavailable, fmt.Errorf("the secret %s must have %s", b.Secret, file.needs()),
		)
	}

	login, found := findLogin(r)
	if !found {
		return b.reject(w, errors.New("the request has no name and password"))
	}

	hash, exists := file.hashOf(login.User)
	matches, err := file.queue.Matches(r.Context(), hash, login.User, []byte(login.Password))
	if err != nil { // the request has ended while it waited
		return caddyhttp.Error(httpmsg.StatusClientClosed, err)
	}
	if exists && !matches { // an unknown name stays out of the log, because it may be a password in the wrong field
		reqState.SetField(refusedUserField, login.User)
	}
	if !exists || !matches {
		return b.reject(w, errors.New("the name or the password is wrong"))
	}

	user := identity.OfUser(identity.Claims{"sub": login.User})
	user.Issuer = b.identityMethod.Label
	user.Method = &b.identityMethod
	request.SetIdentity(r, b, user)

	watch := &passwordWatch{policy: b, namespace: reqState.Namespace, login: login, hash: hash}
	reqState.ForwardsPassword = b.Forward
	if !b.Forward && r.Header[authorization] != nil {
		delete(r.Header, authorization)
		reqState.SetRemovedLogin(&watch.login)
	}
	return watch.Serve(w, r, next, watch)
}

// findLogin returns the credentials of a request, also if an earlier basic-auth step has removed them. Several
// Authorization headers count as none, because the upstream might read another one than the gateway.
func findLogin(r *http.Request) (login request.PasswordLogin, found bool) {
	switch len(r.Header[authorization]) {
	case 0:
		if removed := request.StateOf(r).RemovedLogin(); removed != nil {
			return *removed, true
		}
	case 1:
		login.User, login.Password, found = r.BasicAuth()
	}
	return login, found
}

func (b *basicAuth) reject(w http.ResponseWriter, reason error) error {
	w.Header().Add("WWW-Authenticate", b.challenge)
	return caddyhttp.Error(http.StatusUnauthorized, reason)
}

// SecretNeeds implements [policy.SecretChecker].
func (*basicAuth) SecretNeeds(secret string) string { return parseHtpasswd(secret).needs() }

// Login implements [policyinfo.LoginHandler].
func (b *basicAuth) Login() policyinfo.Login { return policyinfo.Login{Htpasswd: b.Secret} }

var (
	_ policy.SecretChecker    = (*basicAuth)(nil)
	_ policyinfo.LoginHandler = (*basicAuth)(nil)
)

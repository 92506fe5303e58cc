package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func init() { caddy.RegisterModule(new(KeyAuth)) }

// KeyAuth admits requests that have the API key of a consumer; keys and consumers are resources of the dgate app.
// A request with no key, with several different keys, or with an unknown or expired key gets the same 401. A consumer
// without the required plan or tag gets 403. Open streams and WebSockets end when their key is no longer accepted.
// If a request has both a key and an unrelated bearer token, the token is forwarded to the upstream.
//
// Later handlers and logs have the placeholders `{http.auth.user.id}` (the consumer's name),
// `{http.auth.user.plan}`, `{http.auth.user.tags}` and `{http.auth.user.key}` (the key's name); modules
// have `ctx.consumer`. The access log has the consumer as `user_id`, and `plan` and `key` in the object `dgate`.
type KeyAuth struct {
	// Request headers that can carry the key. Authorization takes `Bearer <key>`. If you list it explicitly, it also
	// takes the key without `Bearer`. Default: X-API-Key and Authorization.
	KeyHeader policy.StringList `json:"key_header,omitempty"`

	// Query parameter that can carry the key, for clients that cannot set a header. A key in a URL can end up in
	// browser histories and in the logs of other servers. Default: none.
	KeyQuery string `json:"key_query,omitempty"`

	// Cookie that can carry the key. Default: none.
	KeyCookie string `json:"key_cookie,omitempty"`

	// Headers to send to the upstream, such as `X-Consumer: id`. Each value is `id` (the consumer's name), `plan`,
	// `tags` or `key` (the key's name). The client's own headers of these names are removed. On routes, prefer
	// `identityHeaders` of the service, which covers all its routes.
	Headers map[string]string `json:"headers,omitempty"`

	// The consumer must have one of these plans. Default: any plan, or none.
	Plans policy.StringList `json:"plans,omitempty" allowlist:"true"`

	// The consumer must have one of these tags. Default: any tags, or none.
	Tags policy.StringList `json:"tags,omitempty" allowlist:"true"`

	// Leave the key in the upstream request. Default: false.
	Forward bool `json:"forward,omitempty"`

	// Only for sites: the namespace in which keys are looked up. Default: `default`.
	Namespace string `json:"namespace,omitempty" use:"-"`

	env            *policy.Env
	closed         error      // see [sitedefect.Check]
	challenge      string     // the value of WWW-Authenticate
	keyLocations   string     // identifies the headers, parameter and cookie that are searched for keys
	acceptsBareKey bool       // whether Authorization may have a key without a scheme
	keyWatches     *sync.Pool // reusable watches, which end an open request when its key is revoked

	// isForOtherMethod reports whether another method of auth decides about a bearer token. It may be nil.
	isForOtherMethod func(token string) bool
}

const requestsCounter = "consumer_requests_total"

// KeyAuthSpec describes the policy key-auth.
func KeyAuthSpec() policy.Spec {
	return policy.Spec{
		Name:    "key-auth",
		Example: "key-auth: { plans: [silver, gold] }",
		New:     func(env *policy.Env) policy.Handler { return &KeyAuth{env: env} },
		Traits: policy.Traits{
			Phase:        policy.PhaseAuthentication,
			Guard:        policy.KnownGuard,
			Rehearsal:    policy.Run,
			KeepsRequest: true,
			Access: policy.Access{
				Allow:   []string{"plans", "tags"},
				Neutral: []string{"key_header", "key_query", "key_cookie", "headers", "forward"},
			},
		},
		Counters: []policy.Counter{
			{Name: requestsCounter, Label: "plan", Help: "Requests with a valid API key, by the consumer's plan."},
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*KeyAuth) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_key_auth", New: func() caddy.Module { return new(KeyAuth) }}
}

// Provision implements [caddy.Provisioner]. The handler is either a step of a route or, if k.env.Site is set, a
// directive in a Caddyfile site.
func (k *KeyAuth) Provision(ctx caddy.Context) (err error) {
	if k.closed, err = sitedefect.Check(ctx, k.env, k); err != nil {
		return err
	}

	k.env.LogWarnings(ctx, k) // accepts a nil k.env, which a site's handler has
	k.env = cmp.Or(k.env, policy.SiteEnv())
	if !k.env.Site && k.Namespace != "" {
		return errors.New("namespace is only for sites: a route uses the keys of its own namespace")
	}
	if err := options.CheckNamespace(k.Namespace); err != nil {
		return err
	}
	if k.Namespace == "" {
		k.Namespace = resource.DefaultNamespace
	}

	k.keyWatches = &sync.Pool{New: k.newKeyWatch}
	if err := k.provisionKeyLocations(); err != nil {
		return err
	}

	if err := checkIdentityHeaderNames(k.Headers); err != nil {
		return err
	}
	for header, name := range k.Headers {
		if consumerFields[name] == nil {
			return fmt.Errorf("headers: %s must be id, plan, tags or key, not %q", header, name)
		}
	}

	if k.env.Site {
		return k.provisionForSite(ctx)
	}
	return nil
}

// provisionKeyLocations validates the options that say where a request can carry its key, canonicalizes the header
// names, and sets the fields that depend on them.
func (k *KeyAuth) provisionKeyLocations() error {
	headersConfigured := len(k.KeyHeader) > 0
	k.KeyHeader = k.keyHeaders() // the configured names, or else the defaults
	k.challenge = "ApiKey"
	for i, name := range k.KeyHeader {
		if !httpguts.ValidHeaderFieldName(name) {
			return fmt.Errorf("key_header: %q is not a valid header name", name)
		}
		k.KeyHeader[i] = http.CanonicalHeaderKey(name)
		if k.KeyHeader[i] == authorization {
			k.challenge = "Bearer"
			k.acceptsBareKey = headersConfigured
		}
	}
	k.keyLocations = fmt.Sprintf("%q %q %q", slices.Sorted(slices.Values(k.KeyHeader)), k.KeyQuery, k.KeyCookie)

	cookie := http.Cookie{Name: k.KeyCookie}
	if k.KeyCookie != "" && cookie.Valid() != nil {
		return fmt.Errorf("key_cookie: %q is not a valid cookie name", k.KeyCookie)
	}
	return nil
}

// provisionForSite does what the gateway does for a route's step: it gets the consumers from the app, and has the
// headers and parameters that can carry a key redacted from the logs.
func (k *KeyAuth) provisionForSite(ctx caddy.Context) error {
	app, err := ctx.App("dgate")
	if err != nil {
		return fmt.Errorf("dgate app: %w", err)
	}
	store := app.(dgateapp.ConsumerHolder[policy.Consumers])
	k.env.Consumers = store.Consumers()

	return errors.Join(redactSiteLogs(ctx, k.env, k), store.RequireStore())
}

const authorization = "Authorization"

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (k *KeyAuth) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	redact.Span(r) // a directive may have no dgate handler before it
	if k.closed != nil {
		return k.closed
	}

	request.StateOf(r).MarkUncacheable() // the response depends on the user, so caches must not share it
	key, consumer, err := k.verifyKey(r)
	if err == nil {
		return k.admit(w, r, next, key, consumer)
	}

	if consumer != nil {
		k.setConsumer(r, consumer) // the log of a 403 names it
	} else {
		logKeyOwner(r, err)
	}
	request.StateOf(r).Reason = err.Error()
	return k.reject(w, err)
}

// logKeyOwner attributes a rejected request to the owner of its key, if err names one. It does not authenticate the
// request.
func logKeyOwner(r *http.Request, err error) {
	if rejected, ok := errors.AsType[*moduledata.RejectedKeyError](err); ok {
		policy.Log(r, request.KeyOwnerField, rejected.Owner.Name)
	}
}

var errNotAllowed = errors.New("does not have the required plan or tag")

// verifyKey returns the key of a request and its consumer. It does not change the request. If the consumer lacks a
// required plan or tag, it is returned together with the error.
func (k *KeyAuth) verifyKey(r *http.Request) (key string, consumer *policy.Consumer, err error) {
	// otherToken is a bearer token that the request has beside its key.
	key, otherToken, hasSeveralKeys := k.findKey(r)
	switch {
	case key == "":
		err = resource.Errorf(resource.Unauthorized, "the request has no key")
	case hasSeveralKeys:
		err = severalKeysError()
	case otherToken != "":
		err = k.checkApplicationToken(r, otherToken)
	}

	if err == nil {
		consumer, err = k.lookupConsumer(r.Context(), k.keyNamespace(r), key)
	}
	return key, consumer, err
}

func severalKeysError() error {
	return resource.Errorf(resource.Unauthorized, "the request has several different keys")
}

// checkApplicationToken checks a bearer token that comes with a key, and would be forwarded to the upstream. It rejects
// the token if it is a credential for the gateway, even an expired one.
func (k *KeyAuth) checkApplicationToken(r *http.Request, token string) error {
	if k.isForOtherMethod != nil && k.isForOtherMethod(token) {
		return resource.Errorf(resource.Unauthorized, "the request also has a token for another method")
	}

	// Look the token up as if it were a key. Only one that is entirely unknown is the application's own.
	_, err := k.env.Consumers.Consumer(r.Context(), k.keyNamespace(r), token)
	if _, hasOwner := errors.AsType[*moduledata.RejectedKeyError](err); hasOwner || err == nil {
		return severalKeysError()
	}
	if resource.CodeOf(err) == resource.Unauthorized {
		return nil
	}
	return err
}

// keyNamespace returns the namespace in which the keys of a request are looked up.
func (k *KeyAuth) keyNamespace(r *http.Request) string {
	if k.env.Site {
		return k.Namespace
	}
	return request.StateOf(r).Namespace
}

// lookupConsumer returns the consumer that owns a key. A consumer that lacks a required plan or tag is returned with an
// error that wraps errNotAllowed.
func (k *KeyAuth) lookupConsumer(ctx context.Context, namespace, key string) (*policy.Consumer, error) {
	c, err := k.env.Consumers.Consumer(ctx, namespace, key)
	if err != nil {
		return nil, err
	}

	isAllowedTag := func(tag string) bool { return slices.Contains(k.Tags, tag) }
	planAllowed := len(k.Plans) == 0 || slices.Contains(k.Plans, c.Plan)
	tagsAllowed := len(k.Tags) == 0 || slices.ContainsFunc(c.Tags, isAllowedTag)
	if !planAllowed || !tagsAllowed {
		return c, &moduledata.RejectedKeyError{Owner: c, Err: fmt.Errorf("consumer %s %w", c.Name, errNotAllowed)}
	}
	return c, nil
}

// reject implements [method].
func (k *KeyAuth) reject(w http.ResponseWriter, err error) error {
	switch {
	case errors.Is(err, errNotAllowed), errors.Is(err, moduledata.ErrSuspended):
		return caddyhttp.Error(http.StatusForbidden, err)
	case resource.CodeOf(err) != resource.Unauthorized:
		return caddyhttp.Error(http.StatusServiceUnavailable, err)
	}
	w.Header().Add("WWW-Authenticate", k.challenge)
	return caddyhttp.Error(http.StatusUnauthorized, opaqueKeyError{err})
}

// admit sets the identity of a request whose key was verified, and passes it on.
func (k *KeyAuth) admit(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, key string, consumer *policy.Consumer,
) error {
	k.setConsumer(r, consumer)
	if !k.Forward {
		k.removeKey(r, key)
	}

	request.DropConnectionFields(r.Header)
	for header, field := range k.Headers {
		request.StateOf(r).NoteVerifiedHeader(header)
		r.Header.Del(header)
		if value := consumerFields[field](consumer); value != "" {
			r.Header.Set(header, value)
		}
	}

	return k.serveUntilRevoked(w, r, next, key, consumer.Name)
}

// setConsumer makes a consumer known to modules, placeholders, logs and metrics.
func (k *KeyAuth) setConsumer(r *http.Request, c *policy.Consumer) {
	if request.StateOf(r).Script.Identity.Consumer == nil { // count a request once, even if several steps check its key
		policy.Count(r, requestsCounter, c.Plan)
	}
	request.SetIdentity(r, k, identity.OfConsumer(c))
	policy.Log(r, "plan", c.Plan)
	policy.Log(r, "key", c.Key)
}

// consumerFields has the values that the "headers" option can send, by name.
var consumerFields = map[string]func(*policy.Consumer) string{
	"id":   func(c *policy.Consumer) string { return c.Name },
	"plan": func(c *policy.Consumer) string { return c.Plan },
	"key":  func(c *policy.Consumer) string { return c.Key },
	"tags": func(c *policy.Consumer) string { return strings.Join(c.Tags, " ") },
}

// opaqueKeyError hides from the client what is wrong with its key.
type opaqueKeyError struct{ cause error }

func (opaqueKeyError) Error() string { return "the request has no valid key" }

// Reason returns the cause, for module tests.
func (e opaqueKeyError) Reason() string { return e.cause.Error() }

// AdjustTraits implements [policy.TraitsAdjuster].
func (k *KeyAuth) AdjustTraits(t *policy.Traits) {
	t.IdentityHeaders = slices.AppendSeq(t.IdentityHeaders, maps.Keys(k.Headers))
	t.CredentialHeaders = append(t.CredentialHeaders, k.keyHeaders()...)
	if k.KeyQuery != "" {
		t.CredentialParams = append(t.CredentialParams, k.KeyQuery)
	}
}

// Lint implements [policy.Linter].
func (k *KeyAuth) Lint(where policy.LintContext) []string { return k.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (k *KeyAuth) Findings(policy.LintContext) lint.Findings {
	return lint.KeyAuth{Plans: k.Plans, Tags: k.Tags, KeyHeader: k.KeyHeader, KeyQuery: k.KeyQuery}.Findings()
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_key_auth [<matcher>] {
//	    key_header <names...>
//	    key_query  <name>
//	    key_cookie <name>
//	    plans      <names...>
//	    tags       <names...>
//	    header     <name> id|plan|tags|key
//	    forward
//	    namespace  <name>
//	}
//
// header can be repeated.
func (k *KeyAuth) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"key_header": options.Strings(d, &k.KeyHeader),
		"key_query":  options.String(d, &k.KeyQuery),
		"key_cookie": options.String(d, &k.KeyCookie),
		"header":     options.Pair(d, &k.Headers),
		"plans":      options.Strings(d, &k.Plans),
		"tags":       options.Strings(d, &k.Tags),
		"forward":    options.Flag(&k.Forward),
		"namespace":  options.String(d, &k.Namespace),
	}, "header") // this option may be repeated
}

var (
	_ policy.TraitsAdjuster           = (*KeyAuth)(nil)
	_ policy.Linter                   = (*KeyAuth)(nil)
	_ lint.Linter[policy.LintContext] = (*KeyAuth)(nil)
	_ request.DetailedError           = opaqueKeyError{}
)

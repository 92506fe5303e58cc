// Package jwt implements the module "dgate/jwt": verify and sign for JSON Web Tokens. It accepts the same tokens as the
// jwt policy.
package jwt

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dop251/goja"
	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const (
	// maxPEM is the maximum size of a PEM key, in bytes. Large keys are slow to process, and the processing cannot be
	// interrupted.
	maxPEM = 16 << 10
	// maxIssuers is the maximum number of issuers in the key cache.
	maxIssuers = 100
)

// Module returns the module "dgate/jwt". It fetches the public keys of token issuers through transport, and reports
// failures to events, which may be nil.
func Module(transport http.RoundTripper, events *event.Log) js.Module {
	cache := &keyCache{client: jwt.NewIssuerClient(transport), events: events, remotes: map[string]*jwt.Remote{}}
	return js.Module{
		Name:    "dgate/jwt",
		Exports: []js.Export{native.Function("verify", 2, cache.verify), native.Function("sign", 2, sign)},
	}
}

// keyCache caches the published keys of issuers, for all scripts.
type keyCache struct {
	client  *http.Client
	events  *event.Log
	mu      sync.Mutex
	remotes map[string]*jwt.Remote // by URL and issuer
}

// remote returns the cached key source for a JWKS URL or an issuer. A full cache is emptied.
func (c *keyCache) remote(url, issuer string) *jwt.Remote {
	c.mu.Lock()
	defer c.mu.Unlock()

	key := url + " " + issuer
	found := c.remotes[key]
	if found == nil {
		if len(c.remotes) >= maxIssuers {
			clear(c.remotes)
		}
		found = jwt.NewRemoteKeySet(url, issuer, c.client)
		c.remotes[key] = found
	}
	return found
}

// verify implements verify(token, options). It throws for invalid options. The returned promise yields the claims, or
// is rejected with the code "unauthorized" if the token is invalid.
func (c *keyCache) verify(vm *js.VM, call goja.FunctionCall) goja.Value {
	opts := readOptions(
		vm, "verify", call.Argument(1), "issuer", "tenants", "audience", "jwks", "secret", "pem", "algorithms",
		"leeway",
	)

	rules := c.rulesOf(opts)
	token := tokenOf(call.Argument(0))

	var namespace string // the script of a site may have none
	if scope, ok := vm.Scope().(native.NamespacedScope); ok {
		namespace = scope.Namespace()
	}

	return js.Async(vm, func(ctx context.Context) ([]byte, error) {
		claims, err := rules.Verify(ctx, token)
		// Record whether the issuer's keys could be fetched, for the operator's list of events.
		if remote, ok := rules.Keys.(*jwt.Remote); ok && c.events != nil {
			subject := event.Subject{Namespace: namespace, Task: "JWKS", Name: remote.Name()}
			c.events.RecordAttempt(subject, remote.Problem())
			if dropped := remote.Dropped(); dropped != "" {
				c.events.Warn(subject, jwt.DroppedKeysMessage, dropped)
			}
		}

		if invalid, ok := errors.AsType[*jwt.InvalidError](err); ok {
			return nil, native.WithErrorCode(resource.Errorf(resource.Unauthorized, "%s", invalid.Reason))
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(claims)
	}, native.ParseJSON)
}

// rulesOf returns the rules that the options of verify specify, and throws if they are invalid.
func (c *keyCache) rulesOf(opts options) jwt.Rules {
	rules := jwt.Rules{
		Keys:     c.keySource(opts),
		Issuer:   opts.text("issuer"),
		Tenants:  opts.texts("tenants"),
		Audience: opts.texts("audience"),
		Leeway:   jwt.Leeway,
	}
	if err := jwt.CheckTenants(rules.Issuer, rules.Tenants); err != nil {
		opts.throw("%s", err)
	}

	if !native.IsNullish(opts.obj.Get("leeway")) {
		rules.Leeway = opts.duration("leeway")
	}
	for _, name := range opts.texts("algorithms") {
		rules.Algorithms = append(rules.Algorithms, opts.algorithm("algorithms", name, rules.Keys.Algorithms()))
	}
	return rules
}

// tokenOf returns the token in v, which may also be the whole value of an Authorization header. It returns "" if v is
// not a string.
func tokenOf(v goja.Value) string {
	if !goja.IsString(v) {
		return ""
	}
	text := v.String()
	if scheme, token, ok := strings.Cut(text, " "); ok && strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(token)
	}
	return text
}

// keySource returns the key source that the options specify, and throws if there is none.
func (c *keyCache) keySource(opts options) (keys jwt.Keys) {
	var err error
	switch opts.atMostOneOf("secret", "pem", "jwks") {
	case "secret":
		if keys, err = jwt.NewSecretKeys(opts.bytes("secret")); err != nil {
			opts.throw("secret: %s", err)
		}
	case "pem":
		if keys, err = jwt.ParsePublicKey(opts.pem()); err != nil {
			opts.throw("pem %s", err)
		}
	case "jwks":
		return c.remote(opts.text("jwks"), "") // no issuer
	default:
		if opts.text("issuer") == "" {
			opts.throw("one of secret, pem, jwks and issuer is required")
		}
		return c.remote("", opts.text("issuer")) // no JWKS URL: it is discovered
	}
	return keys
}

// sign implements sign(claims, options), which returns a token. The algorithm defaults to the first that the key
// supports.
func sign(vm *js.VM, call goja.FunctionCall) goja.Value {
	opts := readOptions(vm, "sign", call.Argument(1), "secret", "pem", "algorithm", "expiresIn")
	payload := opts.claimsJSON(call.Argument(0))

	key, algorithms := opts.signingKey()
	algorithm := algorithms[0]
	if name := opts.text("algorithm"); name != "" {
		algorithm = opts.algorithm("algorithm", name, algorithms)
	}

	var token string
	var err error
	vm.RunBlocking(func() { token, err = jwt.Sign(payload, key, algorithm) })
	vm.Must(err)
	return vm.Runtime().ToValue(token)
}

// signingKey returns the key that the options of sign specify, and the algorithms that it supports. It throws if there
// is no valid key.
func (o options) signingKey() (key any, algorithms []jose.SignatureAlgorithm) {
	switch o.atMostOneOf("secret", "pem") {
	case "secret":
		keys, err := jwt.NewSecretKeys(o.bytes("secret"))
		if err != nil {
			o.throw("secret: %s", err)
		}
		key = slices.Clone(o.bytes("secret"))
		algorithms = keys.Algorithms()
	case "pem":
		var err error
		if key, algorithms, err = jwt.ParsePrivateKey(o.pem()); err != nil {
			o.throw("pem %s", err)
		}
	default:
		o.throw("secret or pem is required")
	}
	return key, algorithms
}

// claimsJSON returns v, the first argument of sign, as JSON. It adds "iat" if that claim is missing, and sets "exp"
// from the expiresIn option. It throws if the token would have no expiry.
func (o options) claimsJSON(v goja.Value) []byte {
	data, err := o.vm.StringifyToKeep(o.what, v)
	o.vm.Must(err)

	var claims map[string]any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber() // avoids rounding numbers to float64
	if dec.Decode(&claims) != nil || claims == nil {
		o.throw("the claims must be an object")
	}

	now := o.vm.Now()
	if _, ok := claims["iat"]; !ok {
		claims["iat"] = now.Unix()
	}
	if !native.IsNullish(o.obj.Get("expiresIn")) {
		claims["exp"] = now.Add(o.duration("expiresIn")).Unix()
	}
	if _, ok := claims["exp"]; !ok {
		o.throw(`expiresIn is required, such as "1h", or the claim exp`)
	}

	data, err = json.Marshal(claims)
	o.vm.Must(err)
	return data
}

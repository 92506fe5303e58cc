// Package websocket is the policy websocket, which limits the messages of a proxied WebSocket and runs hooks for them.
//
// websocket.go has the options and admits handshakes. writer.go puts a filter between the relay and the client, whose
// connection is in transport.go. session.go decides about the messages for one step, and connection.go has what the
// steps of a connection share. stacks.go keeps idle connections small.
package websocket

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// webSocket limits the messages of a WebSocket, and passes them to the hooks `clientMessage` and `upstreamMessage` of a
// module. Other requests get 426. The connection is not compressed.
type webSocket struct {
	// Name of a module that exports `clientMessage`, `upstreamMessage` or both. Its other hooks do not run. Default:
	// none.
	Module string `json:"module,omitempty"`

	// Options that the module reads in `ctx.options`.
	Options map[string]json.RawMessage `json:"options,omitempty"`

	// Largest message that a client may send. A larger one closes the connection with 1009. Default: 1MiB.
	MaxMessage policy.Size `json:"max_message,omitempty"`

	// Close the connection with 1008 this long after the handshake, unless a hook sets another deadline with `closeAt`.
	// Default: no deadline.
	CloseAfter caddy.Duration `json:"close_after,omitempty"`

	// Let ordinary HTTP requests pass. No message hook sees them, so a fallback such as long polling bypasses the
	// hooks.
	// Default: false.
	AllowHTTP bool `json:"allow_http,omitempty"`
}

const defaultMaxMessage = 1 << 20

// Spec describes the policy websocket.
func Spec() policy.Spec {
	return policy.Spec{
		Name:    policyinfo.WebSocket,
		Example: "websocket: { module: chat, max_message: 64KiB }",
		New:     func(*policy.Env) policy.Handler { return new(webSocket) },
		Traits: policy.Traits{
			Phase:        policy.PhaseValidation,
			Guard:        policy.NoGuard,
			KeepsRequest: true,
			CacheSafe:    true,
			Rehearsal:    policy.Undecided,
		},
	}
}

// Validate implements [caddy.Validator].
func (p *webSocket) Validate() error {
	switch {
	case p.MaxMessage < 0:
		return policy.OptionError("max_message", "must be a positive size, such as 64KiB")
	case p.CloseAfter < 0:
		return policy.OptionError("close_after", "must be a positive duration, such as 5s")
	case p.Module == "" && len(p.Options) > 0:
		return policy.OptionError("options", "are for a module: set module, or remove them")
	}
	return nil
}

// maxMessageOf returns max_message from the options of a stored step.
func maxMessageOf(options json.RawMessage) (int64, error) {
	handler, _, err := Spec().Decode(new(policy.Env), options)
	if err != nil {
		return 0, err
	}
	return int64(cmp.Or(handler.(*webSocket).MaxMessage, defaultMaxMessage)), nil
}

var (
	errNotHandshake = errors.New("not a WebSocket handshake, and allow_http is not set")
	errOtherUpgrade = errors.New("the upgrade is not a valid WebSocket handshake")
)

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (p *webSocket) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	switch {
	case isHandshake(r):
		return p.serveHandshake(w, r, next)
	case r.Header["Upgrade"] != nil, r.Method == http.MethodConnect:
		return requireUpgrade(w, r, errOtherUpgrade)
	case !p.AllowHTTP:
		return requireUpgrade(w, r, errNotHandshake)
	}
	return next.ServeHTTP(w, r)
}

func (p *webSocket) serveHandshake(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	r.Header.Del(extensionsHeader) // compressed frames could not be read

	s, err := newSession(p, r)
	if err != nil {
		return err
	}
	defer s.end()

	return next.ServeHTTP(newWriter(w, s), s.request)
}

// isHandshake is strict, because an upstream would serve anything less as an ordinary request, unseen by the hooks.
func isHandshake(r *http.Request) bool {
	if httpmsg.IsWebSocketConnect(r) {
		return true
	}

	offers := r.Header["Upgrade"]
	offersWebSocket := len(offers) == 1 && strings.EqualFold(offers[0], "websocket")
	isPlainGet := r.Method == http.MethodGet && r.ContentLength == 0
	return offersWebSocket && isPlainGet && httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade")
}

func requireUpgrade(w http.ResponseWriter, r *http.Request, reason error) error {
	if r.ProtoMajor == 1 { // later versions forbid these headers
		w.Header().Set("Upgrade", "websocket")
		w.Header().Add("Connection", "Upgrade")
	}
	return caddyhttp.Error(http.StatusUpgradeRequired, reason)
}

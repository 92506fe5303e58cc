// Package host lists the APIs that scripts get beyond the language: the "dgate/…" modules and the globals. Each is
// implemented in a subpackage; to add one, create a package and list it here.
//
// # Where to look
//
//   - fetch: fetch, Request and Response, calls to services, and which addresses scripts may reach
//   - secret: getSecret, and discarding a VM after a secret that it has read changes
//   - state: documents and collections; storage: the cache, and its values during canaries and after an undo
//   - limit: rate limits in scripts; jwt, crypto and webcrypto: tokens, digests, signatures and ciphers
//   - node, nodeutil, buffer and asynchooks: the modules of Node.js
//   - test: the module that users' tests import; native and hosttest: helpers for writing and testing host modules
//
// Most other subpackages are named after the web API that they implement. The ctx object of hooks is in package hook.
package host

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/abort"
	"github.com/dgate-io/caddy-dgate/internal/js/host/asynchooks"
	"github.com/dgate-io/caddy-dgate/internal/js/host/blob"
	"github.com/dgate-io/caddy-dgate/internal/js/host/buffer"
	"github.com/dgate-io/caddy-dgate/internal/js/host/clone"
	"github.com/dgate-io/caddy-dgate/internal/js/host/crypto"
	"github.com/dgate-io/caddy-dgate/internal/js/host/dgate"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/encoding"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
	"github.com/dgate-io/caddy-dgate/internal/js/host/htmlrewriter"
	"github.com/dgate-io/caddy-dgate/internal/js/host/jwt"
	"github.com/dgate-io/caddy-dgate/internal/js/host/limit"
	"github.com/dgate-io/caddy-dgate/internal/js/host/node"
	"github.com/dgate-io/caddy-dgate/internal/js/host/nodeutil"
	"github.com/dgate-io/caddy-dgate/internal/js/host/performance"
	"github.com/dgate-io/caddy-dgate/internal/js/host/secret"
	"github.com/dgate-io/caddy-dgate/internal/js/host/state"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
	"github.com/dgate-io/caddy-dgate/internal/js/host/urlpattern"
	"github.com/dgate-io/caddy-dgate/internal/js/host/util"
	"github.com/dgate-io/caddy-dgate/internal/js/host/webcrypto"
	"github.com/dgate-io/caddy-dgate/internal/js/host/websocket"
	"github.com/dgate-io/caddy-dgate/internal/js/host/weburl"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Deps are the dependencies of the host modules.
type Deps struct {
	// Fetch makes the requests of scripts.
	Fetch *fetch.Client
	// Documents backs "dgate/state".
	Documents state.Store
	// Secrets backs "dgate/secret".
	Secrets secret.Source
	// Cache backs "dgate/storage".
	Cache *storage.Cache
	// Limiter backs "dgate/limit".
	Limiter *ratelimit.Limiter
	// Events records that "dgate/jwt" cannot fetch keys. It may be nil.
	Events *event.Log
}

// Modules returns the host modules.
func Modules(deps Deps) []js.Module {
	modules := []js.Module{
		deps.Fetch.Module(),
		crypto.Module(),
		state.Module(deps.Documents),
		secret.Module(deps.Secrets, deps.Cache.NoteSecretRead),
		jwt.Module(deps.Fetch.Transport(), deps.Events),
		limit.Module(deps.Limiter),
		deps.Cache.Module(),
		util.Module(),
		asynchooks.Module(),
		weburl.Module(),
		buffer.Module(encoding.Base64()...),
		nodeutil.Module(encoding.Text()...),
		{Name: "console", Exports: js.Console()},
		{Name: "dgate/exp"},
		{Name: "dgate/x"},
	}
	webCryptoGlobal := webcrypto.Globals()[0] // "crypto"
	modules = append(modules, node.Modules(crypto.Module().Exports, webCryptoGlobal)...)

	// The module "dgate" re-exports all modules named "dgate/…", and adds the function service.
	return append(modules, dgate.Module(modules, deps.Fetch.Service()))
}

// Globals returns the globals that the host packages add to the engine's built-ins.
func Globals(deps Deps) []js.Global {
	return slices.Concat(
		[]js.Global{
			deps.Fetch.Global(),
			headers.Global(),
			domexception.Global(),
			buffer.Global(),
			clone.Global(),
			performance.Global(),
		},
		fetch.Globals(),
		stream.Globals(),
		abort.Globals(),
		websocket.Globals(deps.Fetch),
		blob.Globals(),
		encoding.Globals(),
		weburl.Globals(),
		[]js.Global{urlpattern.Global(), htmlrewriter.Global()},
		webcrypto.Globals(),
	)
}

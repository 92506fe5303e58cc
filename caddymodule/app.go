package caddymodule

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/adminext"
	_ "github.com/dgate-io/caddy-dgate/caddymodule/command" // caddy dgate
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/adminguard"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/cluster"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/storage"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

func init() { caddy.RegisterModule(new(App)) }

// App is the DGate gateway. It owns the replicated resources and the script engine that the dgate
// handlers and the admin API share. Both survive config reloads.
//
// The store is opened at startup if the app is configured, even with no options, or if there is a
// dgate handler. Otherwise it is opened when a script first uses it.
type App struct {
	// Where resources and the Raft log live. Default: `dgate` inside Caddy's data directory.
	// Cannot change in a reload. Only one Caddy process can use it at a time.
	DataDir string `json:"data_dir,omitempty"`

	// `persistent` keeps resources in data_dir; `memory` forgets them when Caddy exits.
	// Default: `persistent`. Cannot change in a reload.
	Storage string `json:"storage,omitempty"`

	// Whether requests whose host matches no domain are routed in the `default` namespace, provided that
	// it has no domain of its own. If false, the admin API and the CLI also require an explicit namespace.
	// Default: true.
	UseDefault *bool `json:"default_namespace,omitempty"`

	// Hosts served by dgate handlers that have no fixed namespace, as domain patterns: `example.com`,
	// `*.example.com`, `api.*`, `*shop*`, `*` or `/regular expression/`. Other hosts get 403. Default: all
	// hosts.
	AllowedDomains []string `json:"allowed_domains,omitempty"`

	// Resource files, YAML or JSON; wildcards and placeholders such as `{env.DIR}/*.yaml` are allowed.
	// At startup, Caddy applies the entries that are new or were edited. A reload also undoes changes that were made to
	// the listed resources in other ways. Both delete the resources that a project's files no longer list. With a JSON
	// configuration, `caddy reload` needs `--force` to notice edited files. An invalid or missing file fails the whole
	// configuration; a wildcard that matches nothing logs a warning.
	Resources []string `json:"resources,omitempty"`

	// Digest of the resource files, so that a reload detects edits. The Caddyfile adapter sets it; nothing
	// reads it.
	ResourcesDigest string `json:"resources_digest,omitempty"`

	// Headers added to every response of a dgate handler, including rejections and errors. A header of the
	// same name from the upstream or a script takes precedence. Values may contain placeholders.
	GlobalHeaders http.Header `json:"global_headers,omitempty"`

	// Labels for this node, sent upstream in the X-DGate-Tags header. They must not contain commas.
	// Placeholders such as `{env.REGION}` are expanded once, when the configuration is loaded.
	Tags []string `json:"tags,omitempty"`

	// Environment variables that modules can read from `process.env`, and that resource files can use as
	// `{env.NAME}` in any value. Default: none.
	Env []string `json:"env,omitempty"`

	// DNS servers for the `discovery` of services, as IP addresses with optional ports. They are tried in
	// order. Default: those of the system.
	Resolvers []string `json:"resolvers,omitempty"`

	// Absolute paths of the Unix sockets that services may use, as in `unix:/run/app.sock`. Anyone who can write
	// services can send requests to them. Caddy's admin socket is always rejected. Default: none.
	Sockets []string `json:"sockets,omitempty"`

	// Caddy directives that resources may use in the `caddy` policy, in addition to those that are always
	// allowed: basic_auth, encode, error, header, log_append, log_skip, method, redir, request_body,
	// request_header, respond, rewrite and uri. `*` allows all. Anyone who can write resources can use the
	// allowed directives: file_server reads files, and forward_auth and reverse_proxy reach any address that
	// this node can. Default: none.
	Directives []string `json:"directives,omitempty"`

	// Key that encrypts secrets at rest: 32 bytes as hex or base64, or a passphrase of at least 16
	// characters; usually a placeholder such as `{env.DGATE_ENCRYPTION_KEY}`. For key rotation, list old
	// keys after the new one until Caddy has started once with the new key. Default: a key generated on first use in
	// `encryption.key` in data_dir, which protects backups and copies of the data, but not a stolen disk.
	EncryptionKey []string `json:"encryption_key,omitempty"`

	// Replicates resources, documents and secrets across several Caddy nodes. Default: standalone, with no
	// cluster port.
	Cluster *cluster.Cluster `json:"cluster,omitempty"`

	// Scheduled backups to a directory. Default: none.
	Backup *Backup `json:"backup,omitempty"`

	// Resource limits for modules.
	Limits *Limits `json:"limits,omitempty"`

	// Rate limits on certificate issuance for domains.
	Certificates *certs.Certificates `json:"certificates,omitempty"`

	ctx    caddy.Context
	logger *zap.Logger

	opensStoreAtStart bool         // whether Start opens the store
	nodeKey           node.Key     // identifies the node by the location of its store
	holdsNode         bool         // whether Cleanup must release the node
	node              *node.Node   // holds the store and the gateway, and survives reloads
	config            *node.Config // applied to the node by Start

	proxy    *handlers.Proxy
	policies *handlers.Policies
	headers  handlers.GlobalHeaders

	tags           []string               // Tags with placeholders expanded
	encryptionKeys []*keyring.KEK         // key-encryption keys, from EncryptionKey and the cluster secrets
	cluster        *raftstorage.Cluster   // parsed from Cluster; nil for a standalone node
	allowedHosts   []resource.HostPattern // parsed from AllowedDomains

	fileResources  manifest.Resources  // read from the resource files
	files          change.Files        // the project of those files; storeResourceFiles adds the resources
	projectFiles   map[string][]string // see [manifest.Files.Projects]
	bundles        *npm.Cache          // caches the bundled code of the modules in fileResources
	moduleHashes   *change.ModuleCache // reused across reloads
	mustRevalidate bool                // whether to validate fileResources again even if they are unchanged

	background     sync.WaitGroup
	stopBackground context.CancelFunc // cancels the background work; nil if there is none

	limitedServers []*caddyhttp.Server // see limitSlowClients
}

// The values of App.Storage.
const (
	storagePersistent = "persistent"
	storageMemory     = "memory"
)

// CaddyModule implements [caddy.Module].
func (*App) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "dgate", New: func() caddy.Module { return new(App) }}
}

// UnmarshalJSON implements [json.Unmarshaler]. Caddy calls it only if the app is configured explicitly, not if the app
// is loaded just for a handler. An explicitly configured app opens its store at startup, so UnmarshalJSON sets
// a.opensStoreAtStart.
func (a *App) UnmarshalJSON(data []byte) error {
	type fields App // has no UnmarshalJSON, which avoids recursion
	a.opensStoreAtStart = true
	return resource.UnmarshalStrict(data, (*fields)(a))
}

// Provision implements [caddy.Provisioner]. It does not open the store, because `caddy validate` also calls Provision,
// possibly while a running server has the store open.
func (a *App) Provision(ctx caddy.Context) error {
	a.ctx = ctx
	a.logger = ctx.Logger()
	if err := a.checkOptions(); err != nil {
		return err
	}
	if err := a.parseOptions(); err != nil {
		return err
	}

	key, err := a.storeKey()
	if err != nil {
		return err
	}
	// An app that was loaded only for a handler shares the store that is already open, if there is one.
	if !a.opensStoreAtStart {
		key = node.RunningKey(key)
	}

	// After a reload, keep the running configuration's hashes of modules, so that unchanged code is not encoded again.
	a.moduleHashes = new(change.ModuleCache)
	if running := runningApp(); running != nil {
		a.moduleHashes = running.moduleHashes
	}
	a.bundles = a.bundleCache()
	a.mustRevalidate = a.reloadChangesValidationOptions()
	if err := a.provisionResources(); err != nil {
		return err
	}

	if err := a.provisionNode(ctx, key); err != nil {
		return err
	}
	if node.IsValidating() { // "caddy validate" never calls Start, so it checks the resource files here
		return a.validateResourceFiles()
	}
	return nil
}

// checkOptions validates the options that are used as they are written.
func (a *App) checkOptions() error {
	return errors.Join(
		private.Check(), // verifies that Caddy has the unexported fields that DGate reads
		a.Limits.check(),
		certs.Check(a.Certificates),
		checkEnv(a.Env),
		checkResolvers(a.Resolvers),
		handlers.Directives(a.Directives).Check(),
		checkSockets(a.Sockets),
	)
}

// parseOptions parses the tags, global headers, encryption keys, cluster and allowed domains into the app's unexported
// fields.
func (a *App) parseOptions() (err error) {
	if a.tags, err = expandPlaceholders("tags", a.Tags); err != nil {
		return err
	}
	if err = checkTags(a.tags); err != nil {
		return err
	}
	if a.headers, err = handlers.ParseGlobalHeaders(a.GlobalHeaders); err != nil {
		return err
	}

	if a.encryptionKeys, err = a.parseEncryptionKeys(a.EncryptionKey); err != nil {
		return err
	}
	if err = a.provisionCluster(); err != nil {
		return err
	}
	a.allowedHosts, err = parseAllowedDomains(a.AllowedDomains, a.logger)
	return err
}

// provisionNode acquires the node with the given key, and prepares the configuration that Start applies to it. Cleanup
// releases the node, even if provisionNode fails later.
func (a *App) provisionNode(ctx caddy.Context, key node.Key) (err error) {
	if a.node, err = node.Acquire(key); err != nil {
		return err
	}
	a.nodeKey = key
	a.holdsNode = true
	if a.config, err = a.node.NewConfig(ctx, a); err != nil {
		return err
	}

	// The node outlives this configuration, but the policies and the proxy belong to it.
	secrets, consumers := a.node.Data, a.node.Data // the stored data serves as both
	a.policies = handlers.NewPolicies(ctx, a.node.Fetch, secrets, consumers)
	a.policies.Announce = a.node.Purge // notifies the other nodes of a cache purge
	a.policies.Directives = a.Directives
	a.policies.Values = &a.node.PolicyValues // state that policies keep across reloads
	guard := egressGuard{Client: a.node.Fetch, sockets: a.Sockets}
	if a.proxy, err = handlers.NewProxy(ctx, guard); err != nil {
		return err
	}

	a.config.Settings = a.settings()
	if a.config.Backup, err = a.backupOptions(); err != nil {
		return err
	}

	// Prepare lets other Caddy modules use the store while they are provisioned.
	return a.node.Prepare(a.config)
}

// storeKey returns the location of the configured store.
func (a *App) storeKey() (node.Key, error) {
	switch a.Storage {
	case "", storagePersistent:
		return node.KeyOf(a.DataDir)
	case storageMemory:
		return node.Key{Memory: true}, nil
	}
	return node.Key{}, fmt.Errorf("storage must be %s or %s, not %q", storagePersistent, storageMemory, a.Storage)
}

// settings returns the node settings for this configuration.
func (a *App) settings() node.Settings {
	s := node.Settings{
		Logger:       a.logger,
		KEKs:         a.encryptionKeys,
		Certificates: a.Certificates,
		Cluster:      a.cluster,
		Purge:        a.policies.Purge,
		Files:        a.rereadResourceFiles,
		Gateway: gateway.Options{
			Limits:             a.Limits.engineLimits(),
			Tags:               a.tags,
			Env:                a.Env,
			Logger:             a.logger,
			DiscoverUpstreams:  true,
			Precompile:         true,
			Resolvers:          a.Resolvers,
			MaxLimits:          a.Limits.maxLimits(),
			CheckSocket:        egressGuard{sockets: a.Sockets}.CheckSocketPath,
			AllowedDomains:     a.allowedHosts,
			NoDefaultNamespace: a.DefaultNamespace() == "",
			Proxies:            a.proxy,
			ScriptForwarder:    a.proxy.Scripted(), // forwards the requests of scripts, mirrors and health checks
			Policies:           a.policies,
		},
	}
	if a.Limits != nil {
		s.Fetch, _ = parseFetchPolicy(a.Limits.Fetch) // Provision has validated the value
		s.Memory = a.Limits.Memory
	}
	return s
}

// RequireStore implements [handlers.App].
func (a *App) RequireStore() error {
	key, err := a.storeKey()
	if err == nil && a.holdsNode && key != a.nodeKey {
		err = node.CannotChange(a.nodeKey, key)
	}
	a.opensStoreAtStart = true
	return err
}

// Start implements [caddy.App]. When it returns, the previously stored resources are being served.
func (a *App) Start() error {
	handlers.GuardSites(a.ctx)
	handlers.WarnOfSkippedRules(a.ctx, a.logger)
	// Refuse to start if the admin endpoint's addresses are unknown, because they could then not be protected.
	if _, err := adminguard.Addresses(a.ctx); err != nil {
		return err
	}

	if err := a.node.Configure(a.config); err != nil {
		return err
	}
	allocateGCBallast() // it depends on the memory limit, which Configure may have lowered

	storeWasOpen := a.node.Open()
	if !a.opensStoreAtStart && !storeWasOpen {
		return nil
	}

	// Set no timeout here. The store has its own timeout, which is long enough to rebuild its state.
	if err := a.node.Start(a.ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(a.ctx, node.StartTimeout)
	defer cancel()
	if storeWasOpen {
		a.node.Unlock(ctx) // decrypt secrets with this configuration's keys, as Start does when it opens the store
	}

	a.saveBundles()
	a.warnOfUnusedKey()
	a.releaseRequestsIfRoutable()

	// Set no overall timeout, because compiling modules can be slow. Each store operation has its own timeout.
	return a.applyResourceFiles(a.ctx)
}

// Stop implements [caddy.App]. Requests may still be running, so nothing that they use is torn down here.
func (a *App) Stop() error {
	if a.stopBackground != nil {
		a.stopBackground()
	}
	a.background.Wait()
	return nil
}

// Cleanup implements [caddy.CleanerUpper]. It closes the node unless another configuration uses it. a.node stays set,
// because in-flight requests may still use it.
func (a *App) Cleanup() error {
	if a.proxy != nil {
		a.proxy.Close()
	}
	if a.policies != nil {
		a.policies.Close()
	}

	if !a.holdsNode {
		return nil
	}
	a.holdsNode = false
	if a.config != nil {
		a.node.Unconfigure(a.config)
	}
	return node.Release(a.nodeKey)
}

// PrepareServer implements [handlers.App].
func (a *App) PrepareServer(ctx caddy.Context) {
	a.config.Certs.DefaultToP256(ctx)
	a.config.Certs.PrepareServer(ctx)
	a.limitSlowClients(ctx)

	h, ok := ctx.Module().(*handlers.Gateway)
	if !ok {
		return
	}
	a.config.Sites.Add(ctx, h)
	if h.ClientCertificates {
		a.config.AsksForClientCertificates = true
	}
	if h.ByPort {
		a.config.Certs.SeparatePorts(ctx)
	}
}

// CertConfig implements [certs.App].
func (a *App) CertConfig() *certs.Config { return a.config.Certs }

// Certs implements [certs.App].
func (a *App) Certs() *certs.Keeper { return a.node.Certs }

// StoreKey implements [storage.App].
func (a *App) StoreKey() node.Key { return a.nodeKey }

// Gateway implements [handlers.App].
func (a *App) Gateway() *gateway.Gateway { return a.node.Gateway }

// Proxy implements [handlers.App].
func (a *App) Proxy() *handlers.Proxy { return a.proxy }

// Policies implements [handlers.App].
func (a *App) Policies() *handlers.Policies { return a.policies }

// Consumers looks up API keys for the directive dgate_key_auth.
func (a *App) Consumers() policy.Consumers { return servingConsumers{a} }

// GlobalHeaderList implements [handlers.App].
func (a *App) GlobalHeaderList() handlers.GlobalHeaders { return a.headers }

// Site implements [handlers.App].
func (a *App) Site(
	ctx context.Context, modules []*resource.Module, namespace string, limits *handlers.Limits,
) (*script.Site, error) {
	return a.node.Gateway.Scripts.NewSite(node.WithEnv(ctx, a.Env), script.SiteOptions{
		Modules: modules, Namespace: namespace, Limits: limits.Over(a.Limits.engineLimits()),
	})
}

// Wait implements [handlers.App].
func (a *App) Wait(ctx context.Context) error {
	select {
	case <-a.node.Ready:
		return nil
	case <-ctx.Done():
		return errors.New("the store is not open yet")
	}
}

var (
	_ caddy.Provisioner    = (*App)(nil)
	_ caddy.App            = (*App)(nil)
	_ caddy.CleanerUpper   = (*App)(nil)
	_ handlers.App         = (*App)(nil)
	_ adminext.App         = (*App)(nil)
	_ certs.App            = (*App)(nil)
	_ storage.App          = (*App)(nil)
	_ dgateapp.StoreHolder = (*App)(nil)

	_ dgateapp.ConsumerHolder[policy.Consumers] = (*App)(nil)
)

package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/store/backup"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/version"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// Settings are the options of a node that can change while it runs.
type Settings struct {
	// ManualSchedules disables the scheduler, so that scheduled modules run only on request. It is read when the node
	// starts.
	ManualSchedules bool
	Logger          *zap.Logger
	// Fetch restricts the addresses that scripts can reach with fetch().
	Fetch fetch.Policy
	// Memory is the node's memory in bytes. 0 stands for that of the container or machine, and -1 for no limit.
	Memory int64
	// Network, if set, replaces the real network for scripts, services and policies.
	Network fetch.Network
	// LookupEnv reads the environment for scripts. Default: [os.LookupEnv].
	LookupEnv func(name string) (value string, ok bool)
	Gateway   gateway.Options
	// Files reads the node's resource files; see [change.Writer.ReadFiles].
	Files func() (node string, listed []change.Listed, err error)
	// Purge applies a cache purge from another node. A nil argument purges all cached responses.
	Purge func(what []byte)
	// KEKs are the configured key-encryption keys.
	KEKs []*keyring.KEK
	// Certificates holds the issuance limits, or is nil for the defaults.
	Certificates *certs.Certificates
	// Backup schedules backups, unless it is the zero value.
	Backup backup.Options
	// Cluster is nil for a standalone node.
	Cluster *raftstorage.Cluster
}

// Config is a Caddy configuration that a node runs with.
type Config struct {
	// Settings must be set before the configuration is applied.
	Settings
	// Certs exposes the certificate settings of the configuration's sites.
	Certs *certs.Config

	node          *Node
	ctx           caddy.Context
	events        *caddyevents.App
	provisionedAt time.Time   // when provisioning began, which precedes any request that uses the configuration
	started       atomic.Bool // all apps of the configuration have started

	options map[string]json.RawMessage // the options of the dgate app, by name

	startup    context.Context // ends when all apps have started, or when the configuration is unloaded
	endStartup context.CancelFunc

	// AsksForClientCertificates is set during provisioning if a site has the option client_certificates.
	AsksForClientCertificates bool
	// Sites gets the handlers during provisioning.
	Sites handlers.GatewaySites
}

// NewConfig returns the Config for ctx and registers its metrics and event handlers. It does not change the node's
// settings. It keeps the options of the dgate app, so that the event for a reload can say which have changed.
func (n *Node) NewConfig(ctx caddy.Context, app any) (*Config, error) {
	if err := ctx.GetMetricsRegistry().Register(n.metrics); err != nil {
		return nil, err
	}
	events, err := ctx.App("events")
	if err != nil {
		return nil, fmt.Errorf("events: %w", err)
	}

	c := &Config{node: n, ctx: ctx, events: events.(*caddyevents.App), provisionedAt: time.Now()}
	c.options, err = optionsByName(app)
	if err != nil {
		return nil, fmt.Errorf("options: %w", err)
	}

	c.startup, c.endStartup = context.WithCancel(context.WithoutCancel(ctx))
	for _, name := range []string{"started", "stopping"} {
		if err = c.events.On(name, c); err != nil {
			return nil, err
		}
	}
	// Follow subscribes to Caddy's certificate events.
	c.Certs, err = n.Certs.Follow(ctx, c.events)
	return c, err
}

// optionsByName returns the members of the JSON encoding of app.
func optionsByName(app any) (map[string]json.RawMessage, error) {
	data, err := json.Marshal(app)
	if err != nil {
		return nil, err
	}
	var options map[string]json.RawMessage
	err = json.Unmarshal(data, &options)
	return options, err
}

// Handle implements [caddyevents.Handler]. It is called when the whole configuration has started, and when it is about
// to stop. A stop matters only if the process is exiting and the store is open.
func (c *Config) Handle(_ context.Context, e caddy.Event) error {
	if e.Name() == "started" {
		c.addStartEvent()
		c.started.Store(true)
		c.endStartup()
		// Apply the backup settings only after a successful start. A configuration that fails to start must not delete
		// old backups.
		c.node.Backups.Configure(c.Backup)
		c.node.Certs.Wake()
		c.node.wakeExpiryWatch()
	} else if caddy.Exiting() && c.node.Open() {
		// Transfer leadership or leave the cluster on a timer, instead of waiting for the node to close. Closing
		// happens only after Caddy has drained its requests, which has no time limit by default.
		time.AfterFunc(c.stepDownDelay(), c.node.stepDown)
	}
	return nil
}

// addStartEvent adds the event for a configuration that has just started.
func (c *Config) addStartEvent() {
	message := "started with DGate " + version.Get().String()
	if before := c.node.activeConfig(); before != nil {
		message = "reloaded with DGate " + version.Get().String() + "; " + c.describeChangesSince(before)
	}
	c.node.Events().Add(c.provisionedAt, event.Changed, event.Subject{Task: "Caddy"}, message)
}

// describeChangesSince names the options of the dgate app that differ, without their values, which can be secrets.
// Other changes cannot be named, because Caddy does not show a module the rest of its configuration.
func (c *Config) describeChangesSince(before *Config) string {
	changed := maps.Clone(c.options)
	maps.Copy(changed, before.options)
	maps.DeleteFunc(changed, func(name string, _ json.RawMessage) bool {
		return bytes.Equal(c.options[name], before.options[name])
	})

	if len(changed) == 0 {
		return "DGate's global options are the same, but sites or Caddy's own options may have changed"
	}
	return "changed global options of DGate: " + strings.Join(slices.Sorted(maps.Keys(changed)), ", ")
}

// Prepare lets Caddy modules use the store while c is still being provisioned.
//
// If the store is open, Prepare adds c's encryption keys, which a module may need to decrypt certificates. If the store
// is not open and no configuration has started, Prepare applies the settings needed to open it.
func (n *Node) Prepare(c *Config) error {
	n.configuring.Lock()
	defer n.configuring.Unlock()

	c.Gateway.Started = c.startup.Done()
	if n.Open() {
		return n.Keys.DecryptWithExtraKEKs(c.KEKs)
	}
	if len(*n.configs.Load()) > 0 {
		return nil
	}
	n.settings.Store(&c.Settings)
	return n.Store.Configure(c.Cluster)
}

// Configure applies a configuration. On error, the previous one stays in effect.
func (n *Node) Configure(c *Config) error {
	n.configuring.Lock()
	defer n.configuring.Unlock()
	if err := n.Use(&c.Settings); err != nil {
		return err
	}
	n.configureMemory(c.Memory)

	c.Certs.Begin()
	all := append(slices.Clone(*n.configs.Load()), c)
	n.configs.Store(&all)
	return nil
}

// Running reports whether a configuration has started and is still loaded. If so, loading another one is a reload.
func (n *Node) Running() bool { return n.activeConfig() != nil }

// activeConfig returns the configuration that the node's background work should use, or nil. This is the newest one
// that has started all its apps and has not been canceled. If a reload fails after its apps have started, activeConfig
// therefore falls back to the previous configuration.
func (n *Node) activeConfig() *Config {
	for _, c := range slices.Backward(*n.configs.Load()) {
		if c.started.Load() && c.ctx.Err() == nil {
			return c
		}
	}
	return nil
}

// Unconfigure removes c from the node when Caddy unloads it. If c's settings are still in effect while an older
// configuration remains, c was a failed reload, and the older configuration's settings are restored.
func (n *Node) Unconfigure(c *Config) {
	defer c.endStartup() // last, so that repeated health checks use the restored settings
	n.configuring.Lock()
	defer n.configuring.Unlock()

	isUnloaded := func(other *Config) bool { return other == c }
	remaining := slices.DeleteFunc(slices.Clone(*n.configs.Load()), isUnloaded)
	n.configs.Store(&remaining)

	if len(remaining) > 0 && n.settings.Load() == &c.Settings {
		n.restore(remaining[len(remaining)-1], c.Logger)
	}
}

// restore applies the settings of the previous configuration again after a failed reload. The caller holds
// n.configuring.
func (n *Node) restore(previous *Config, logger *zap.Logger) {
	if err := n.Use(&previous.Settings); err != nil {
		logger.Error("failed to restore the cluster settings after a failed config load", zap.Error(err))
	}
	n.configureMemory(previous.Memory)
	n.Backups.Configure(previous.Backup)
	n.Certs.Wake() // rechecks all certificates
	if !n.Open() {
		return
	}

	// Re-encrypt the data keys with the restored configuration's encryption key. The failed configuration may have
	// encrypted them with its own key, which would leave secrets unreadable after a restart.
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	n.Unlock(ctx) // unlocks the secrets, not a mutex
}

// Use applies settings to the node. Only the cluster settings can cause an error.
func (n *Node) Use(s *Settings) error {
	if err := n.Store.Configure(s.Cluster); err != nil {
		return err
	}

	n.settings.Store(s)
	n.serving.Store(false) // a new join list may affect CheckServing, so make the next request check again
	n.configureFetch()
	n.Gateway.Configure(s.Gateway)
	n.Certs.Configure(s.Certificates)
	return nil
}

// logger returns the logger of the running configuration, for background work. Its warnings are also events.
func (n *Node) logger() *zap.Logger { return n.Events().RecordingLogger(n.settings.Load().Logger) }

var _ caddyevents.Handler = (*Config)(nil)

package node

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/certs"
	"github.com/dgate-io/caddy-dgate/internal/backup"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/keyring"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// Settings are what a configuration can change of a running node.
type Settings struct {
	// ManualSchedules keeps scheduled modules from running by themselves. It is read when the node starts.
	ManualSchedules bool
	Logger          *zap.Logger
	// Fetch is where scripts may connect to.
	Fetch fetch.Policy
	// Network is what scripts, services and policies connect to instead of the network. Default: the network.
	Network fetch.Network
	// LookupEnv reads the environment for scripts. Default: [os.LookupEnv].
	LookupEnv func(name string) (value string, ok bool)
	Gateway   gateway.Options
	// Purge removes answers from caches as another node has asked; nil means all.
	Purge func(what []byte)
	// KEKs are the keys of the configuration that others are encrypted with.
	KEKs []*keyring.KEK
	// Certificates are limits, or nil for the defaults.
	Certificates *certs.Certificates
	// Backup schedules backups, unless it is the zero value.
	Backup backup.Options
	// Cluster is nil for a node on its own.
	Cluster *raftstorage.Cluster
}

// Config is a configuration of Caddy that a node runs with.
type Config struct {
	// Settings must be there before the configuration is taken over.
	Settings
	// Certs are what its sites say about certificates.
	Certs *certs.Config

	node   *Node
	ctx    caddy.Context
	events *caddyevents.App
	began  atomic.Bool // all apps of the configuration have started
}

// NewConfig makes the configuration that ctx is of known to the node, without changing anything.
func (n *Node) NewConfig(ctx caddy.Context) (*Config, error) {
	if err := ctx.GetMetricsRegistry().Register(n.metrics); err != nil {
		return nil, err
	}
	events, err := ctx.App("events")
	if err != nil {
		return nil, fmt.Errorf("events: %w", err)
	}
	c := &Config{node: n, ctx: ctx, events: events.(*caddyevents.App)}
	for _, name := range []string{"started", "stopping"} {
		if err = c.events.On(name, c); err != nil {
			return nil, err
		}
	}
	c.Certs, err = n.Certs.Follow(ctx, c.events)
	return c, err
}

// Handle implements [caddyevents.Handler]: the configuration has started as a whole, or is about to stop.
func (c *Config) Handle(_ context.Context, event caddy.Event) error {
	if event.Name() == "started" {
		c.began.Store(true)
		c.node.Backups.Configure(c.Backup) // not before: a configuration that fails must not delete backups
		c.node.Certs.Wake()
	} else if caddy.Exiting() && c.node.Open() {
		time.AfterFunc(c.goodbyeDelay(), c.node.goodbye) // meanwhile Caddy waits for its requests, for as long as they take
	}
	return nil
}

// Prepare takes over what the store must be opened with, unless a configuration has started already:
// what is provisioned may open it before its configuration starts. If it is open, what is provisioned may read
// certificates that only the new configuration has the key for.
func (n *Node) Prepare(c *Config) error {
	n.configuring.Lock()
	defer n.configuring.Unlock()
	if n.Open() {
		return n.Keys.Learn(c.KEKs)
	}
	if len(*n.configs.Load()) > 0 {
		return nil
	}
	n.settings.Store(&c.Settings)
	return n.Store.Configure(c.Cluster)
}

// Configure takes a configuration over. If that cannot be, the one before goes on.
func (n *Node) Configure(c *Config) error {
	n.configuring.Lock()
	defer n.configuring.Unlock()
	if err := n.Use(&c.Settings); err != nil {
		return err
	}
	c.Certs.Begin()
	all := append(slices.Clone(*n.configs.Load()), c)
	n.configs.Store(&all)
	return nil
}

// Running reports whether a configuration has started, so that another one is a reload.
func (n *Node) Running() bool { return n.config() != nil }

// config is the newest configuration whose apps have all started, and that goes on; nil if there is none.
// What the node does by itself, it does for this one. One that Caddy gives up after that, because
// something else of it has failed, leaves its place to the one before.
func (n *Node) config() *Config {
	for _, c := range slices.Backward(*n.configs.Load()) {
		if c.began.Load() && c.ctx.Err() == nil {
			return c
		}
	}
	return nil
}

// Unconfigure forgets a configuration that has ended. If it was the newest, it has failed to start,
// and the one before goes on.
func (n *Node) Unconfigure(c *Config) {
	n.configuring.Lock()
	defer n.configuring.Unlock()
	rest := slices.DeleteFunc(slices.Clone(*n.configs.Load()), func(other *Config) bool { return other == c })
	n.configs.Store(&rest)
	if len(rest) == 0 || n.settings.Load() != &c.Settings {
		return
	}
	if err := n.Use(&rest[len(rest)-1].Settings); err != nil {
		c.Logger.Error("failed to restore the cluster settings after a failed config load", zap.Error(err))
	}
	n.Backups.Configure(rest[len(rest)-1].Backup)
	n.Certs.Wake()
	if n.Open() { // its keys may encrypt what the one before has to read after a restart
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		n.Unlock(ctx)
	}
}

// Use makes the node run with settings. The cluster is what can fail.
func (n *Node) Use(s *Settings) error {
	if err := n.Store.Configure(s.Cluster); err != nil {
		return err
	}
	n.settings.Store(s)
	n.serving.Store(false) // a new join list may change it; the next request checks
	n.guard()
	n.Gateway.Configure(s.Gateway)
	n.Certs.Configure(s.Certificates)
	return nil
}

// logger is that of the configuration that runs.
func (n *Node) logger() *zap.Logger { return n.settings.Load().Logger }

var _ caddyevents.Handler = (*Config)(nil)

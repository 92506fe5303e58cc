package certs

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/certmagic"
)

// cancelHandshakeKey is the connection context key for the function that cancels the handshake.
type cancelHandshakeKey struct{}

// PrepareServer lets [Keeper.cancelHandshakeIfIssuanceFails] cancel TLS handshakes on an HTTP server. ctx is the
// provisioning context of one of the server's handlers. The server must not have started yet.
func (c *Config) PrepareServer(ctx caddy.Context) {
	server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !ok || len(server.TLSConnPolicies) == 0 || slices.Contains(c.servers, server) {
		return
	}

	c.servers = append(c.servers, server)
	ExposeRetryAfter(c.tls()) // the TLS app is provisioned before the handlers
	server.RegisterConnContext(func(ctx context.Context, _ net.Conn) context.Context {
		ctx, cancel := context.WithCancel(ctx)
		return context.WithValue(ctx, cancelHandshakeKey{}, cancel)
	})
}

// maxLeaderlessPolls is how many consecutive polls must find no Raft leader before cancelHandshakeIfIssuanceFails
// cancels a handshake that is waiting for its certificate. The polls are leaderTimeout apart.
const maxLeaderlessPolls = 3

// cancelHandshakeIfIssuanceFails arranges for the handshake with context ctx to be canceled if issuance for name fails,
// or if storage needs a Raft leader and the cluster stays without one. Otherwise the client would wait for minutes
// while Caddy retries. The first case is left to [Keeper.cancelHandshakes], which looks in k.waitingHandshakes.
func (k *Keeper) cancelHandshakeIfIssuanceFails(ctx context.Context, storage certmagic.Storage, name string) {
	cancel, ok := ctx.Value(cancelHandshakeKey{}).(context.CancelFunc)
	if !ok {
		return
	}

	k.waitingHandshakes.Store(ctx, name)
	go func() {
		defer k.waitingHandshakes.Delete(ctx)
		if !k.waitUntilLeaderless(ctx, storage) {
			return
		}

		// Record why the certificate is missing. The refusal lasts only until now, so the next attempt need not wait.
		const noDomainVersion = 0
		k.issuances.RecordLocalRefusal(name, time.Now(), errNoLeader.Error(), time.Now(), noDomainVersion)
		cancel()
	}()
}

// waitUntilLeaderless returns true once maxLeaderlessPolls consecutive polls have found no Raft leader, or false if ctx
// ends first.
func (k *Keeper) waitUntilLeaderless(ctx context.Context, storage certmagic.Storage) bool {
	tick := time.NewTicker(leaderTimeout)
	defer tick.Stop()

	leaderlessPolls := 0
	for leaderlessPolls < maxLeaderlessPolls {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}

		if k.hasLeader(storage) {
			leaderlessPolls = 0
		} else {
			leaderlessPolls++
		}
	}
	return true
}

// cancelHandshakes cancels the handshakes that are waiting for the certificate for name.
func (k *Keeper) cancelHandshakes(name string) {
	k.waitingHandshakes.Range(func(ctx, waitsFor any) bool {
		if waitsFor == name {
			cancel := ctx.(context.Context).Value(cancelHandshakeKey{}).(context.CancelFunc)
			cancel()
		}
		return true
	})
}

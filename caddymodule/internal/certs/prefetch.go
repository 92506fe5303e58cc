package certs

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

const (
	// prefetchConcurrency is how many certificates are obtained in advance at the same time.
	prefetchConcurrency = 4
	// prefetchTimeout limits one attempt to obtain a certificate in advance.
	prefetchTimeout = 2 * time.Minute
	// prefetchPause is the delay before trying again, for example when another node is prefetching.
	prefetchPause = 30 * time.Second
	// prefetchLock is held by the node that obtains certificates in advance.
	prefetchLock = "dgate/prefetch"
)

// prefetch obtains certificates for domains with prefetch enabled, until ctx ends. Only one node prefetches at a time;
// the other nodes load the certificates from storage.
func (k *Keeper) prefetch(ctx context.Context) {
	attempts := map[string]prefetchAttempt{}
	timer := time.NewTimer(0)
	defer timer.Stop()

	for {
		select {
		case <-timer.C:
		case <-k.News(): // the domains have changed
		case <-k.wakePrefetch:
		case <-k.restored:
			clear(attempts)
		case <-ctx.Done():
			return
		}

		config := k.node.Config()
		if config.tls() == nil {
			continue // the configuration has no tls app, so wait for the next one
		}

		due, untilNext := k.claimDueNames(ctx, config, attempts, time.Now())
		if len(due) > 0 {
			untilNext = k.obtainAll(ctx, config, due, attempts)
		}
		timer.Reset(untilNext)
	}
}

// prefetchAttempt records the last prefetch attempt for a name. The name is skipped until its retry is due, or until
// the configuration or the domain changes.
type prefetchAttempt struct {
	config  *Config
	version uint64    // the domain's version at the time of the attempt
	retryAt time.Time // when to retry; zero if no retry is needed
}

// claimDueNames returns the names to prefetch now, and the time until the next one is due, which is at most an hour. It
// updates attempts, so that the returned names are not due again before prefetchPause has passed, and those that need
// no prefetch are skipped until the configuration or their domain changes.
func (k *Keeper) claimDueNames(
	ctx context.Context, config *Config, attempts map[string]prefetchAttempt, now time.Time,
) (due []string, untilNext time.Duration) {
	untilNext = time.Hour
	names := k.prefetchNames()
	maps.DeleteFunc(attempts, func(name string, _ prefetchAttempt) bool { return !names[name] })

	for name := range names {
		domain, err := k.Allow(name)
		if err != nil {
			continue // no domain allows a certificate for this name
		}

		version := k.domainVersion(domain)
		if last, tried := attempts[name]; tried && last.config == config && last.version == version {
			if last.retryAt.IsZero() {
				continue // nothing is left to do
			}
			if now.Before(last.retryAt) {
				untilNext = min(untilNext, last.retryAt.Sub(now))
				continue
			}
		}

		needsNoPrefetch := config.caddyProvidesCertificate(name) ||
			!config.isOnDemand(name) ||
			!config.needsOrder(ctx, name)
		if needsNoPrefetch {
			attempts[name] = prefetchAttempt{config: config, version: version}
			continue
		}

		if failure, inBackoff := k.backoffOf(name, domain, now); inBackoff {
			untilNext = min(untilNext, failure.RetryAt.Sub(now))
			continue
		}

		attempts[name] = prefetchAttempt{config: config, version: version, retryAt: now.Add(prefetchPause)}
		due = append(due, name)
	}
	return due, untilNext
}

// prefetchNames returns the names to prefetch certificates for.
func (k *Keeper) prefetchNames() map[string]bool {
	names := map[string]bool{}
	for d := range k.Domains() {
		if !d.Prefetch {
			continue
		}
		for _, name := range d.ExactNames {
			if _, err := netip.ParseAddr(name); err != nil { // SNI cannot carry an IP address
				names[name] = true
			}
		}
	}
	return names
}

// obtainAll obtains certificates for the names in due, unless another node holds prefetchLock, and records each
// success in attempts. It returns how long the caller should wait before it looks for due names again.
func (k *Keeper) obtainAll(
	ctx context.Context, config *Config, due []string, attempts map[string]prefetchAttempt,
) (untilNext time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	lockCtx, cancelLock := context.WithTimeout(ctx, storeWaitTimeout)
	defer cancelLock()
	// The lock is cluster-wide. It is nil, without an error, if another node holds it.
	lock, err := k.node.Store.TryLock(lockCtx, prefetchLock)
	if lock == nil {
		if err != nil {
			k.node.Logger().Warn("certificate prefetch postponed", zap.Error(err))
		}
		return prefetchPause
	}

	stopWatchingLock := context.AfterFunc(lock.Context(), cancel) // stop working if the lock is lost
	defer stopWatchingLock()
	defer k.releasePrefetchLock(ctx, lock)

	for i, succeeded := range k.obtainConcurrently(ctx, config, due) {
		if succeeded {
			name := due[i]
			attempts[name] = prefetchAttempt{config: config, version: attempts[name].version} // no retryAt: done
		}
	}
	return 0 // look again at once
}

// obtainConcurrently calls [Keeper.obtainOne] for up to prefetchConcurrency names at a time, and returns the results
// in the order of names. It starts no more calls once ctx is done.
func (k *Keeper) obtainConcurrently(ctx context.Context, config *Config, names []string) []bool {
	slots := make(chan struct{}, prefetchConcurrency)
	succeeded := make([]bool, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			succeeded[i] = k.obtainOne(ctx, config, name)
		})
	}
	wg.Wait()
	return succeeded
}

func (k *Keeper) releasePrefetchLock(ctx context.Context, lock interface{ Unlock(context.Context) error }) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeWaitTimeout)
	defer cancel()
	if err := lock.Unlock(ctx); err != nil {
		k.node.Logger().Warn("failed to release the certificate prefetch lock", zap.Error(err))
	}
}

// obtainOne makes Caddy obtain the certificate for name, as a handshake would. It reports whether name has a
// certificate afterward.
func (k *Keeper) obtainOne(ctx context.Context, config *Config, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, prefetchTimeout)
	defer cancel()
	err := config.obtain(context.WithValue(ctx, cancelHandshakeKey{}, cancel), name)
	if err == nil || !config.needsOrder(context.WithoutCancel(ctx), name) {
		k.node.Logger().Info("prefetched a certificate", zap.String("name", name))
		return true
	}

	record, ok := k.issuances.Get(name)
	if !ok || !time.Now().Before(record.RetryAt) { // the event handler has not recorded this failure
		config.recordIssuanceFailure(name, "", err) // "" means that the issuers are unknown
		record, _ = k.issuances.Get(name)
	}

	// After a failed order, err says only that the context was canceled, which has ended Caddy's own retries.
	if record.Problem != "" {
		err = errors.New(record.Problem)
	}
	k.node.Logger().Warn(
		"failed to prefetch a certificate", zap.String("name", name), zap.Time("next", record.RetryAt), zap.Error(err),
	)
	return false
}

// obtain obtains and caches the certificate for name, if the permission module allows it.
func (c *Config) obtain(ctx context.Context, name string) error {
	certMagic := private.Config(c.automationPolicy(name))
	if err := certMagic.OnDemand.DecisionFunc(ctx, name); err != nil {
		return err
	}
	if err := certMagic.ObtainCertAsync(ctx, name); err != nil {
		return err
	}
	_, err := certMagic.CacheManagedCertificate(ctx, name)
	return err
}

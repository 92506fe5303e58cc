package certs

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const (
	// watchInterval is the interval between checks for expiring certificates and old failures.
	watchInterval = time.Hour
	// recheckDelay is the time between a change to the domains and the next expiry check, so that a burst of changes
	// causes few checks. It is also the pause between attempts to load restored certificates.
	recheckDelay = time.Second
	// expiryWarningInterval is the minimum interval between warnings about one domain.
	expiryWarningInterval = 24 * time.Hour
)

// expiringEvent is emitted once a day, by one node, for a custom certificate that expires soon.
const expiringEvent = "dgate.certificate_expiring"

// watch periodically warns about expiring and unserved custom certificates, and deletes old records of failed issuance,
// until ctx is done.
func (k *Keeper) watch(ctx context.Context) {
	lastWarned := map[resource.Key]time.Time{} // time of the last warning about each domain
	var unserved map[unservedWarning]bool
	var lastPruned time.Time

	for {
		if config := k.node.Config(); config != nil {
			now := time.Now()
			k.warnOfExpiry(ctx, config, now, lastWarned)
			unserved = k.warnOfUnserved(config, unserved)
			if now.Sub(lastPruned) >= watchInterval {
				lastPruned = now
				k.pruneFailures(ctx, config.ctx.Storage(), now)
			}
		}

		if !k.awaitNextCheck(ctx) {
			return
		}
	}
}

// awaitNextCheck waits until watchInterval has passed, or the configuration or the domains have changed. It returns
// false if ctx is done first.
func (k *Keeper) awaitNextCheck(ctx context.Context) bool {
	timer := time.NewTimer(watchInterval)
	defer timer.Stop()

	select {
	case <-timer.C:
		return true
	case <-k.configChanged:
		return true
	case <-ctx.Done():
		return false
	case <-k.domainsChanged:
	}

	// Check after a delay, to cover a burst of changes.
	timer.Reset(recheckDelay)
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// warnOfExpiry logs a warning for each domain whose custom certificate expires soon, at most once a day. It records the
// warnings in lastWarned.
func (k *Keeper) warnOfExpiry(
	ctx context.Context, config *Config, now time.Time, lastWarned map[resource.Key]time.Time,
) {
	for d := range k.Domains() {
		if d.CustomCert == nil || !resource.ExpiresSoon(d.CustomCert, now) {
			delete(lastWarned, d.Key)
			continue
		}
		if last, ok := lastWarned[d.Key]; ok && now.Sub(last) < expiryWarningInterval {
			continue
		}

		lastWarned[d.Key] = now
		k.node.Logger().Warn("a domain certificate has expired or expires soon; replace it",
			zap.String("namespace", d.Key.Namespace), zap.String("domain", d.Key.Name),
			zap.Time("not_after", d.CustomCert.NotAfter), zap.Int("days_left", daysLeft(d.CustomCert.NotAfter, now)))
		k.emitExpiringEvent(ctx, config, d, now)
	}
}

// unservedWarning identifies a warning about a custom certificate that is not served. It is logged again after each
// reload, and after each change to the domain.
type unservedWarning struct {
	config  *Config
	domain  resource.Key
	version uint64
	message string
}

// warnOfUnserved logs the custom certificates that config does not serve, except for the warnings in logged. It returns
// all current warnings.
func (k *Keeper) warnOfUnserved(config *Config, logged map[unservedWarning]bool) map[unservedWarning]bool {
	current := map[unservedWarning]bool{}
	for d := range k.Domains() {
		if !d.HasCustomCert {
			continue
		}

		for _, finding := range config.unservedFindings(d, config.configObstacle) {
			warning := unservedWarning{config: config, domain: d.Key, version: d.Version, message: finding.Message}
			current[warning] = true
			if !logged[warning] {
				k.node.Logger().Warn("clients do not get a domain's certificate",
					zap.String("namespace", d.Key.Namespace), zap.String("domain", d.Key.Name),
					zap.String("detail", finding.Message))
			}
		}
	}
	return current
}

func daysLeft(expiry, now time.Time) int { return int(expiry.Sub(now) / (24 * time.Hour)) }

// emitExpiringEvent emits expiringEvent, unless another node has done so today.
func (k *Keeper) emitExpiringEvent(ctx context.Context, config *Config, d domaintls.Domain, now time.Time) {
	if !config.events.ShouldEmit(expiringEvent) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, storeWaitTimeout)
	defer cancel()

	// Once reports true to only one node of the cluster for each job and slot.
	job := expiringEvent + "/" + d.Key.Namespace + "/" + d.Key.Name
	today := now.UTC().Format(time.DateOnly)
	isFirstToday, err := k.node.Store.Once(ctx, job, today)
	if err != nil {
		k.node.Logger().Warn("failed to emit the daily event "+expiringEvent, zap.Error(err))
		return
	}
	if !isFirstToday {
		return
	}

	config.events.Emit(config.ctx, expiringEvent, map[string]any{
		"namespace": d.Key.Namespace,
		"domain":    d.Key.Name,
		"names":     d.CustomCert.DNSNames,
		"not_after": d.CustomCert.NotAfter,
		"days_left": daysLeft(d.CustomCert.NotAfter, now),
	})
}

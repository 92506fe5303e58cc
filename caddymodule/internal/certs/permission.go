package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func init() { caddy.RegisterModule(new(Permission)) }

// Permission allows on-demand certificates for the names of domains: for exact names if the domain's `tls` is `auto`
// or `each`, and for names under a wildcard such as `*.example.com` if it is `each`. All other names are rejected, so
// that third parties cannot trigger issuance for their own names. Domains are looked up in this node's memory,
// without a network request.
//
// The `certificates` option of the `dgate` app limits how many new certificates are obtained.
type Permission struct {
	app     App
	storage certmagic.Storage
	logger  *zap.Logger
}

// CaddyModule implements [caddy.Module].
func (*Permission) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "tls.permission.dgate", New: func() caddy.Module { return new(Permission) }}
}

// UnmarshalCaddyfile sets up the permission from Caddyfile tokens. Syntax:
//
//	permission dgate
func (*Permission) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return rejectOptions(
		d,
		"permission dgate takes no options; set limits with the certificates option of the dgate block",
	)
}

// rejectOptions parses the Caddyfile tokens of a module that takes no arguments or block. blockError is the error
// message for a block.
func rejectOptions(d *caddyfile.Dispenser, blockError string) error {
	for d.Next() {
		if d.NextArg() {
			return d.ArgErr()
		}
		if d.NextBlock(d.Nesting()) {
			return d.Err(blockError)
		}
	}
	return nil
}

// Provision implements [caddy.Provisioner].
func (p *Permission) Provision(ctx caddy.Context) (err error) {
	p.logger = ctx.Logger()
	p.storage = ctx.Storage()
	p.app, err = appWithStore(ctx)
	return err
}

// CertificateAllowed implements [caddytls.OnDemandPermission]. It logs a warning, at most once a minute for each limit,
// if an issuance limit rejects the name.
func (p *Permission) CertificateAllowed(ctx context.Context, name string) error {
	if err := awaitDomains(ctx, p.app, name); err != nil {
		return err
	}

	keeper := p.app.Certs()
	err := keeper.admitCertificate(ctx, p.storage, name)
	if err == nil {
		return nil
	}

	limitErr, isLimited := errors.AsType[*domaintls.LimitError](err)
	if isLimited && keeper.limitWarnings.claimWarning(limitErr.Refusal, time.Now()) {
		const note = "further names are counted by the metric dgate_domain_certificates_refused_total, and logged once a minute"
		p.logger.Warn("certificate issuance limit reached",
			zap.String("name", name),
			zap.String("namespace", limitErr.Namespace),
			zap.String("limit", limitErr.Limit),
			zap.Int("allowed", limitErr.MaxOrders),
			zap.Time("until", limitErr.Until),
			zap.String("note", note),
		)
	}
	return fmt.Errorf("%s: %w: %w", name, caddytls.ErrPermissionDenied, err)
}

// backoffError reports that issuance has failed and is in backoff.
type backoffError struct{ domaintls.Record }

// Error implements [error].
func (e *backoffError) Error() string {
	return fmt.Sprintf("no retry before %s: %s", e.RetryAt.UTC().Format(time.RFC3339), e.Problem)
}

// admitCertificate lets Caddy load or order the certificate for name, or returns the reason why it may not. A domain
// must allow the name. If the name never had a certificate, admitCertificate also reserves an order within the issuance
// limits.
func (k *Keeper) admitCertificate(ctx context.Context, storage certmagic.Storage, name string) error {
	domain, err := k.allowingDomain(ctx, name)
	if err != nil {
		return err
	}

	// A name that had a certificate from a former issuer is exempt from the limits. Otherwise a change of CA would
	// refuse most names of a large namespace for hours.
	isNew := !wasEverIssued(ctx, storage, name)
	if isNew {
		if err := k.reserveNewOrder(ctx, storage, name, domain); err != nil {
			return err
		}
	}

	if config := k.node.Config(); isNew || (config != nil && config.needsOrder(ctx, name)) {
		// Caddy now orders the certificate, and would keep the client waiting while it retries a failure.
		k.cancelHandshakeIfIssuanceFails(ctx, storage, name)
	}

	// Caddy may keep serving the certificate after its domain is deleted. Granted records that a domain has provided
	// it, so that [Keeper.Misdirected] can then reject requests for the name. Names that are allowed only by domains
	// with specific ports are not recorded.
	if !k.isAllowedOnlyOnPorts(name) {
		k.Granted(name)
	}
	return nil
}

// allowingDomain returns the domain that allows an automatic certificate for name, or an error if there is none. During
// a handshake, the domains of the handshake's port must allow it too.
func (k *Keeper) allowingDomain(ctx context.Context, name string) (resource.Key, error) {
	// Prefetching and renewals in the background have no handshake.
	if hello, ok := ctx.Value(certmagic.ClientHelloInfoCtxKey).(*tls.ClientHelloInfo); ok {
		if _, err := k.AllowOn(domainPortOf(hello), name); err != nil {
			return resource.Key{}, err
		}
	}
	return k.Allow(name)
}

// reserveNewOrder counts an order for name against the issuance limits. It fails instead if the name is in backoff
// after a failure, if the storage has no leader or no encryption key, or if a limit is reached.
func (k *Keeper) reserveNewOrder(
	ctx context.Context,
	storage certmagic.Storage,
	name string,
	domain resource.Key,
) error {
	now := time.Now()
	// Check the backoff that this node knows of, and then again with the failures that other nodes have stored.
	if record, inBackoff := k.backoffOf(name, domain, now); inBackoff {
		return &backoffError{record}
	}
	k.loadFailures(ctx, storage, name)
	if record, inBackoff := k.backoffOf(name, domain, now); inBackoff {
		return &backoffError{record}
	}

	// Refusals are recorded only for names that a domain lists literally, because clients can make up any number of
	// names under a wildcard.
	isExactName := k.Exact(name)
	if err := k.checkStorage(ctx, storage); err != nil {
		if isExactName {
			retryAt := now // this refusal causes no backoff
			k.issuances.RecordLocalRefusal(name, now, err.Error(), retryAt, k.domainVersion(domain))
		}
		return err
	}

	order := domaintls.Order{Name: name, Namespace: domain.Namespace, Issuers: k.node.Config().issuerKeysFor(name)}
	err := k.limiter.CountOrder(order, now)
	if limited, ok := errors.AsType[*domaintls.LimitError](err); ok && isExactName {
		k.issuances.RecordLocalRefusal(name, now, err.Error(), limited.Until, k.domainVersion(domain))
	}
	return err
}

// checkStorage returns the reason why a new certificate could not be stored now, or nil.
func (k *Keeper) checkStorage(ctx context.Context, storage certmagic.Storage) error {
	if !k.awaitLeader(ctx, storage) {
		return errNoLeader
	}
	return k.checkEncryption(ctx, storage)
}

// backoffOf reports whether issuance for name is in backoff, and returns the record of the failure.
func (k *Keeper) backoffOf(name string, domain resource.Key, now time.Time) (domaintls.Record, bool) {
	return k.issuances.InBackoff(name, now, k.domainVersion(domain), k.node.Config().issuerKeysFor(name))
}

func (k *Keeper) domainVersion(domain resource.Key) uint64 {
	d, _ := k.Domain(domain)
	return d.Version
}

var (
	_ caddy.Provisioner           = (*Permission)(nil)
	_ caddytls.OnDemandPermission = (*Permission)(nil)
	_ caddyfile.Unmarshaler       = (*Permission)(nil)
)

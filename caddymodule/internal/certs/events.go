package certs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"
	"github.com/mholt/acmez/v3/acme"
)

// Follow creates the [Config] for the Caddy configuration that ctx belongs to. It subscribes that Config to Caddy's
// certificate events, so that k learns of each issuance and failure.
func (k *Keeper) Follow(ctx caddy.Context, events *caddyevents.App) (*Config, error) {
	c := &Config{ctx: ctx, events: events, keeper: k}
	for _, name := range []string{"cert_obtaining", "cert_obtained", "cert_failed", "cached_managed_cert"} {
		if err := events.On(name, c); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Handle implements [caddyevents.Handler] by passing a certificate event to the [Keeper]. An error aborts the attempt
// to obtain a certificate. Whenever an attempt is aborted or fails, the handshakes that wait for it are canceled.
func (c *Config) Handle(ctx context.Context, event caddy.Event) error {
	k := c.keeper
	storage := c.ctx.Storage()
	subject, _ := event.Data["identifier"].(string)
	renewal, _ := event.Data["renewal"].(bool)

	switch event.Name() {
	case "cert_obtaining":
		if err := c.loadRestoredCABeforeIssuing(ctx, subject); err != nil {
			k.cancelHandshakes(subject)
			return err
		}
		// The backoff after a failure applies only to a first issuance on demand.
		skipBackoff := renewal || !c.isOnDemand(subject)
		if err := k.onObtaining(storage, subject, skipBackoff); err != nil {
			k.cancelHandshakes(subject)
			return err
		}
	case "cert_obtained":
		k.onObtained(storage, subject)
	case "cert_failed":
		err, _ := event.Data["error"].(error)
		issuers, _ := event.Data["issuers"].([]string)
		c.recordIssuanceFailure(subject, joinIssuerKeys(issuers), err)
		k.cancelHandshakes(subject)
	case "cached_managed_cert":
		names, _ := event.Data["sans"].([]string)
		for _, name := range names {
			c.onCached(name)
			c.renewIfFromReplacedCA(name)
		}
	}
	return nil
}

// problemOf returns an issuer's error message and, for an ACME problem, its type.
func problemOf(err error) (text, kind string) {
	if err == nil {
		return "unknown", ""
	}
	problem, ok := errors.AsType[acme.Problem](err)
	if !ok {
		return err.Error(), ""
	}

	text = problem.Detail
	for _, sub := range problem.Subproblems {
		text += fmt.Sprintf("; %s: %s", sub.Identifier.Value, sub.Detail)
	}
	return cmp.Or(text, problem.Title), problem.Type
}

var _ caddyevents.Handler = (*Config)(nil)

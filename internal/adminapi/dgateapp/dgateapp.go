// Package dgateapp names the parts of the dgate app that commands and policies use. They cannot import the app, because
// it imports them, so they get it from Caddy with a type assertion. Package caddymodule has the compiler check that it
// implements these interfaces.
package dgateapp

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/auth/cookiekey"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Validator is the part of the app that the command check requires.
type Validator interface {
	CheckResources(ctx context.Context, resources manifest.Resources) (warnings lint.Findings, err error)
}

// StoreHolder is the part of the app that the command dev requires.
type StoreHolder interface {
	State(ctx context.Context) (*state.DB, error)
	Writer() *change.Writer
}

// ConsumerHolder is the part of the app that key-auth requires in a site. Consumers is always policy.Consumers, whose
// package this one does not import.
type ConsumerHolder[Consumers any] interface {
	Consumers() Consumers
	RequireStore() error
}

// LeaseHolder is the part of the app that coordinates the renewals of oidc in a site.
type LeaseHolder interface {
	Leases() lease.Client
}

// CookieKeyHolder is the part of the app that has the key for the cookies of oidc in a site.
type CookieKeyHolder interface {
	CookieKey() cookiekey.Source
}

package auth

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/lib/memoize"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// htpasswdCache spares requests the decryption and parsing of one step's secret, whose time grows with the number of
// users. The zero value is ready to use.
type htpasswdCache struct {
	byValue     memoize.Table[*htpasswd]
	byNamespace sync.Map // of *htpasswdReading; namespaces share a step's handler
}

// htpasswdReading is a secret as it was last read.
type htpasswdReading struct {
	file       *htpasswd
	generation uint64
	second     int64 // the secret is read again each second, because that records its last use
}

var errNoSecret = errors.New("there is no secret")

// secretTracker is a source of secrets that knows when they change.
type secretTracker interface {
	SecretGeneration(ctx context.Context) (uint64, error)
}

// get returns the current content of a secret of a namespace.
func (c *htpasswdCache) get(ctx context.Context, secrets policy.Secrets, namespace, secret string) (*htpasswd, error) {
	tracker, tracksChanges := secrets.(secretTracker)
	// A canary or a rehearsal may have another value than the store, and must learn that the request depends on it.
	if !tracksChanges || overlay.ViewOf(ctx) != nil || rehearsal.RunOf(ctx) != nil {
		return c.read(ctx, secrets, namespace, secret)
	}

	generation, err := tracker.SecretGeneration(ctx)
	if err != nil {
		return nil, err
	}

	second := clock.Now().Unix()
	if cached, found := c.byNamespace.Load(namespace); found {
		if last := cached.(*htpasswdReading); last.generation == generation && last.second == second {
			return last.file, nil
		}
	}

	file, err := c.read(ctx, secrets, namespace, secret)
	if err == nil {
		c.byNamespace.Store(namespace, &htpasswdReading{file: file, generation: generation, second: second})
	}
	return file, err
}

// read decrypts the secret, and parses it if its value is new.
func (c *htpasswdCache) read(ctx context.Context, secrets policy.Secrets, namespace, secret string) (*htpasswd, error) {
	if secrets == nil {
		return nil, fmt.Errorf("%w %s: secrets are available only to the policies of resources", errNoSecret, secret)
	}
	value, exists, err := secrets.Secret(ctx, namespace, secret)
	if err != nil {
		return nil, err
	}
	if !exists {
		return nil, fmt.Errorf("%w %s in the namespace %s", errNoSecret, secret, namespace)
	}
	return c.byValue.Get([]byte(value), func() *htpasswd { return parseHtpasswd(value) }), nil
}

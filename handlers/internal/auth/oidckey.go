package auth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"syscall"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/auth/cookiekey"
)

// findGatewayKey returns the source of the gateway's own key for cookies. That is the store, if there is one. A site
// can do without, and then keeps a key in Caddy's storage.
func findGatewayKey(ctx caddy.Context, env *policy.Env) cookiekey.Source {
	if source, ok := env.Values.Load(cookiekey.ValueKey{}); ok {
		return source.(cookiekey.Source)
	}

	type temporaryKey struct{}
	inMemory := policy.Shared(env, temporaryKey{}, rand.Text)
	if !env.Site { // a test without a node
		return func(context.Context) (string, error) { return inMemory, nil }
	}

	app, _ := ctx.AppIfConfigured("dgate") // nil on error
	if holder, ok := app.(dgateapp.CookieKeyHolder); ok {
		if source := holder.CookieKey(); source != nil {
			return source
		}
	}

	stored := &storedKey{storage: ctx.Storage(), logger: ctx.Logger(), ifReadOnly: inMemory}
	return stored.get
}

const (
	storedKeyPath = "dgate_oidc/cookies.key"
	storedKeyLock = "dgate_oidc_cookies"
)

// storedKey is a random key in Caddy's storage, which is created on first use.
type storedKey struct {
	storage    certmagic.Storage
	logger     *zap.Logger
	ifReadOnly string // takes the key's place if the storage cannot be written

	mu  sync.Mutex
	key string // "" until it is loaded
}

// get is a [cookiekey.Source].
func (s *storedKey) get(ctx context.Context) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.key != "" {
		return s.key, nil
	}

	key, err := s.load(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		key, err = s.create(ctx)
	}

	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		s.logger.Warn(
			"cannot store a key for cookies, so a restart ends all sessions: set cookie_secret", zap.Error(err),
		)
		key = s.ifReadOnly
	} else if err != nil {
		return "", fmt.Errorf("the key for cookies in Caddy's storage: %w; repair that, or set cookie_secret", err)
	}

	s.key = key
	return key, nil
}

// load reads the key. One that is truncated counts as missing, because it could be guessed.
func (s *storedKey) load(ctx context.Context) (string, error) {
	key, err := s.storage.Load(ctx, storedKeyPath)
	if err == nil && len(key) < minCookieSecret {
		return "", fs.ErrNotExist
	}
	return string(key), err
}

// create stores a new key, unless another handler or another server with this storage is first.
func (s *storedKey) create(ctx context.Context) (key string, err error) {
	if err := s.storage.Lock(ctx, storedKeyLock); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, s.storage.Unlock(context.WithoutCancel(ctx), storedKeyLock)) }()

	key, err = s.load(ctx)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}

	key = rand.Text()
	return key, s.storage.Store(ctx, storedKeyPath, []byte(key))
}

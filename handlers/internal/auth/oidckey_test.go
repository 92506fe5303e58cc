package auth

import (
	"context"
	"errors"
	"io/fs"
	"testing"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestClientSecretMakesNoSession(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	production := newShop(t, id.URL, "")
	withKey := func(key string, err error) *shop {
		env := testEnv()
		setGatewayKey(env, key, err)
		return newRoute(t, env, id.URL, "")
	}

	for name, tt := range map[string]struct {
		maker *shop
		want  int
	}{
		"another node":         {newShop(t, id.URL, ""), 200},
		"another gateway":      {withKey("the key of a laptop", nil), 401},
		"another internal URL": {newShop(t, id.URL, `, "internal_url": "`+id.URL+`"`), 401},
	} {
		t.Run(name, func(t *testing.T) { tt.maker.loggedIn(t).want(data, production.URL, tt.want, "") })
	}

	t.Run("an unavailable key", func(t *testing.T) {
		newBrowser(t).want(html, withKey("", errors.New("it is locked")).URL, 503, "it is locked")
	})
}

// failingStorage cannot be locked.
type failingStorage struct {
	certmagic.Storage
	err error
}

func (s failingStorage) Lock(context.Context, string) error { return s.err }

func TestStoredKey(t *testing.T) {
	t.Parallel()
	const inMemory = "the key of this process"
	get := func(storage certmagic.Storage) (string, error) {
		return (&storedKey{storage: storage, logger: zap.NewNop(), ifReadOnly: inMemory}).get(t.Context())
	}
	files := &certmagic.FileStorage{Path: t.TempDir()}

	if key, err := get(failingStorage{files, fs.ErrPermission}); key != inMemory || err != nil {
		t.Errorf("with read-only storage, the key is %q, %v, want %q", key, err, inMemory)
	}
	if key, err := get(failingStorage{files, errors.New("it is down")}); err == nil {
		t.Errorf("with failing storage, the key is %q, want an error", key)
	}

	if err := files.Store(t.Context(), storedKeyPath, nil); err != nil {
		t.Fatal(err)
	}
	first, err := get(files)
	if err != nil || len(first) < minCookieSecret {
		t.Fatalf("after an empty file, the key is %q, %v, want a new one", first, err)
	}
	if second, err := get(files); second != first || err != nil {
		t.Errorf("the second key is %q, %v, want %q", second, err, first)
	}
}

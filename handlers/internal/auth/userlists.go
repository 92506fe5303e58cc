package auth

import (
	"errors"
	"net/http"
	"sync"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// UserLists looks up names in the htpasswd files of all namespaces, for routes that have no step with those files.
type UserLists struct {
	Secrets policy.Secrets

	caches sync.Map // of *htpasswdCache, by the name of the secret
}

// MayList reports whether the file in a secret has a user, or cannot be read. It computes no hash.
func (l *UserLists) MayList(r *http.Request, namespace, secret, user string) bool {
	cache, found := l.caches.Load(secret)
	if !found {
		cache, _ = l.caches.LoadOrStore(secret, new(htpasswdCache))
	}

	file, err := cache.(*htpasswdCache).get(r.Context(), l.Secrets, namespace, secret)
	if err != nil {
		return !errors.Is(err, errNoSecret)
	}
	_, isListed := file.hashesByUser[user]
	return isListed
}

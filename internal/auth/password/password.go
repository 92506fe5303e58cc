// Package password compares passwords with the hashes that htpasswd writes by default and with -B. The policy
// basic-auth and the function verifyPassword of modules both use it, and so share its cache and its limits.
package password

import (
	"context"
	"fmt"
	"strings"

	"github.com/GehirnInc/crypt/apr1_crypt"
	"golang.org/x/crypto/bcrypt"
	"golang.org/x/sync/semaphore"
)

// A comparison cannot be interrupted, so these bound its time.
const (
	maxBcryptCost = 14  // the default of caddy hash-password, which takes about a second
	maxPassword   = 255 // bytes, as in htpasswd
)

var errUnsupportedHash = fmt.Errorf("the hash must be $apr1$, or bcrypt with a cost of at most %d", maxBcryptCost)

var processCache = newCache() //nolint:gochecknoglobals // it rations the processors, which the whole process shares

// Hash is the hash of a password.
type Hash struct {
	text string
}

// ParseHash accepts the hashes that [Queue.Matches] can compare. Its error does not reveal the text.
func ParseHash(text string) (Hash, error) {
	if strings.HasPrefix(text, apr1_crypt.MagicPrefix) {
		return Hash{text: text}, nil
	}

	cost, err := bcrypt.Cost([]byte(text))
	if err != nil || cost > maxBcryptCost {
		return Hash{}, errUnsupportedHash
	}
	return Hash{text: text}, nil
}

// Queue holds the comparisons of one source, such as an htpasswd file. Queues take turns at the processors, so that a
// flood of guesses in one delays the others by only one comparison.
type Queue struct {
	turns *semaphore.Weighted
}

// NewQueue returns an empty queue.
func NewQueue() *Queue { return &Queue{turns: newProcessorSemaphore()} }

// Matches reports whether h is the hash of password. It returns an error if ctx ends while it waits for a processor.
//
// Only calls for the same user share a result. Without that separation, a caller that compares unknown users with a
// stand-in hash would reveal them by responding from the cache.
func (q *Queue) Matches(ctx context.Context, h Hash, user string, password []byte) (bool, error) {
	if len(password) > maxPassword {
		return false, nil
	}

	key := processCache.keyOf(h.text, user, password)
	return processCache.matches(ctx, q, key, func() error { return h.compare(password) })
}

func (h Hash) compare(password []byte) error {
	if strings.HasPrefix(h.text, apr1_crypt.MagicPrefix) {
		return apr1_crypt.New().Verify(h.text, password)
	}
	return bcrypt.CompareHashAndPassword([]byte(h.text), password)
}

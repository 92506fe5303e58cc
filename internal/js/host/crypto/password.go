package crypto

import (
	"bytes"
	"context"
	"strings"

	"github.com/GehirnInc/crypt/apr1_crypt"
	"github.com/dop251/goja"
	"golang.org/x/crypto/bcrypt"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// A comparison cannot be interrupted, so these bound its time.
const (
	maxBcryptCost = 14  // the default of caddy hash-password, which takes about a second
	maxPassword   = 255 // bytes, as in htpasswd
)

// verifyPassword implements verifyPassword(password, hash), for the hashes that htpasswd writes by default and with -B.
func (c *passwordCache) verifyPassword(vm *js.VM, call goja.FunctionCall) goja.Value {
	// The script could change its buffer while the comparison runs.
	password := bytes.Clone(bytesArg(vm, "verifyPassword", call.Argument(0)))
	hash := string(bytesArg(vm, "verifyPassword", call.Argument(1)))

	var compare func() error
	switch cost, err := bcrypt.Cost([]byte(hash)); {
	case strings.HasPrefix(hash, apr1_crypt.MagicPrefix):
		compare = func() error { return apr1_crypt.New().Verify(hash, password) }
	case err == nil && cost <= maxBcryptCost:
		compare = func() error { return bcrypt.CompareHashAndPassword([]byte(hash), password) }
	default:
		vm.ThrowType("verifyPassword: the hash must be $apr1$, or bcrypt with a cost of at most %d", maxBcryptCost)
	}

	matches := func(ctx context.Context) (bool, error) {
		if len(password) > maxPassword {
			return false, nil
		}
		return c.matches(ctx, hash, password, compare)
	}
	return js.Async(vm, matches, func(vm *js.VM, ok bool) goja.Value { return vm.Runtime().ToValue(ok) })
}

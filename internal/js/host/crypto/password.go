package crypto

import (
	"bytes"
	"context"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/auth/password"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

var scriptPasswords = password.NewQueue() //nolint:gochecknoglobals // all modules share it

// verifyPassword implements verifyPassword(password, hash), for the hashes that htpasswd writes by default and with -B.
func verifyPassword(vm *js.VM, call goja.FunctionCall) goja.Value {
	// The script could change its buffer while the comparison runs.
	attempt := bytes.Clone(bytesArg(vm, "verifyPassword", call.Argument(0)))
	hash, err := password.ParseHash(string(bytesArg(vm, "verifyPassword", call.Argument(1))))
	if err != nil {
		vm.ThrowType("verifyPassword: %v", err)
	}

	matches := func(ctx context.Context) (bool, error) { return scriptPasswords.Matches(ctx, hash, "", attempt) }
	return js.Async(vm, matches, func(vm *js.VM, ok bool) goja.Value { return vm.Runtime().ToValue(ok) })
}

package webcrypto

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"github.com/dop251/goja"
	"golang.org/x/crypto/scrypt"
	"golang.org/x/sync/semaphore"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Limits on the parameters of scrypt. They are needed because a running key derivation cannot be interrupted.
const (
	maxScryptCost   = 1 << 20 // N·r·p; allows every setting that OWASP recommends
	maxScryptBlocks = 1 << 10 // r·p
	maxScryptSalt   = 16 << 10
	maxScryptKey    = 4 << 10
	defaultMaxmem   = 32 << 20 // as in Node.js
)

// scryptMemory limits the total memory of all running scrypt derivations. The largest allowed derivation needs just
// over half of the limit.
var scryptMemory = sync.OnceValue(func() *semaphore.Weighted { return semaphore.NewWeighted(256 << 20) })

// Scrypt returns the functions behind scrypt and scryptSync of node:crypto. Both take password, salt, key length and
// options, and throw on invalid arguments. scryptSync returns an ArrayBuffer, and scrypt returns a promise of an
// ArrayBuffer.
func Scrypt() []js.Export {
	return []js.Export{
		native.Function("scrypt", 4, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			return js.Async(vm, readScrypt(vm, call).derive, resultValue)
		}),
		native.Function("scryptSync", 4, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			params := readScrypt(vm, call)
			ctx := vm.Context()
			var key any
			var err error
			vm.RunBlocking(func() { key, err = params.derive(ctx) })
			vm.Must(err)
			return resultValue(vm, key)
		}),
	}
}

// scryptParams holds the arguments of scrypt. n, r and p are as in RFC 7914, and size is the key length in bytes.
type scryptParams struct {
	password, salt []byte
	n, r, p, size  int
}

// memory returns how many bytes the derivation needs.
func (s scryptParams) memory() int64 { return 128 * int64(s.r) * int64(s.n+s.p+2) }

func (s scryptParams) derive(ctx context.Context) (any, error) {
	if s.size == 0 {
		return []byte{}, nil
	}

	if scryptMemory().Acquire(ctx, s.memory()) != nil {
		return nil, context.Cause(ctx)
	}
	defer scryptMemory().Release(s.memory())
	return runThrottled(ctx, func() (any, error) { return scrypt.Key(s.password, s.salt, s.n, s.r, s.p, s.size) })
}

// readScrypt parses the arguments (password, salt, keylen, options), and throws if they exceed a limit.
func readScrypt(vm *js.VM, call goja.FunctionCall) scryptParams {
	options, ok := call.Argument(3).(*goja.Object)
	if !ok && !native.IsNullish(call.Argument(3)) {
		vm.ThrowType("scrypt: expected an options object, got %s", native.TypeName(call.Argument(3)))
	}

	args := scryptArgs{vm: vm, options: options}
	s := scryptParams{
		password: args.bytes("password", call.Argument(0)),
		salt:     args.bytes("salt", call.Argument(1)),
		size:     int(args.integer("keylen", call.Argument(2), maxScryptKey)),
		n:        int(args.option(16384, maxScryptCost, "N", "cost")),
		r:        int(args.option(8, maxScryptBlocks, "r", "blockSize")),
		p:        int(args.option(1, maxScryptBlocks, "p", "parallelization")),
	}

	const maxExactInteger = 1 << 53 // in a JavaScript number
	maxmem := args.option(defaultMaxmem, maxExactInteger, "maxmem")
	cost := int64(s.n) * int64(s.r*s.p)
	switch {
	case s.n < 2 || s.n&(s.n-1) != 0:
		args.throwRange("N must be a power of two above 1, got %d", s.n)
	case len(s.salt) > maxScryptSalt:
		args.throwRange("salt must have at most %d bytes, got %d", maxScryptSalt, len(s.salt))
	case s.r*s.p > maxScryptBlocks:
		args.throwRange("r * p must be at most %d, got %d", maxScryptBlocks, s.r*s.p)
	case cost > maxScryptCost:
		args.throwRange("N * r * p must be at most %d, got %d", maxScryptCost, cost)
	case s.memory() > maxmem:
		args.throwRange("these parameters need %d bytes, but maxmem is %d: raise maxmem", s.memory(), maxmem)
	}
	return s
}

// scryptArgs converts the arguments of scrypt. Its methods throw if a value is invalid.
type scryptArgs struct {
	vm      *js.VM
	options *goja.Object // may be nil
}

func (a scryptArgs) throwRange(format string, args ...any) {
	a.vm.Throw(&js.RangeError{Message: "scrypt: " + fmt.Sprintf(format, args...)})
}

// bytes returns a copy of the bytes of v.
func (a scryptArgs) bytes(name string, v goja.Value) []byte {
	b, ok := a.vm.BytesOf(v)
	if !ok {
		a.vm.ThrowType("scrypt: %s must be a string or bytes, got %s", name, native.TypeName(v))
	}
	return bytes.Clone(b)
}

// integer returns v, which must be an integer from 0 to limit.
func (a scryptArgs) integer(name string, v goja.Value, limit int64) int64 {
	if !goja.IsNumber(v) {
		a.vm.ThrowType("scrypt: %s must be a number, got %s", name, native.TypeName(v))
	}
	n := v.ToInteger()
	if float64(n) != v.ToFloat() || n < 0 || n > limit {
		a.throwRange("%s must be an integer from 0 to %d, got %s", name, limit, v)
	}
	return n
}

// option returns an integer option, from 0 to limit, that has one or more alternative names.
func (a scryptArgs) option(defaultValue, limit int64, names ...string) int64 {
	n := int64(0)
	seen := false
	for _, name := range names {
		if a.options == nil || native.IsNullish(a.options.Get(name)) {
			continue
		}
		if seen {
			a.vm.ThrowType("scrypt: %s and %s are the same option: set only one", names[0], name)
		}
		n = a.integer(name, a.options.Get(name), limit)
		seen = true
	}
	if n == 0 { // as in Node.js, 0 selects the default
		return defaultValue
	}
	return n
}

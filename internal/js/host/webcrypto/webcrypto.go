// Package webcrypto implements the global crypto of the Web Crypto API on Go's crypto packages: random values and
// crypto.subtle. It covers what signing and verifying tokens requires: digests, HMAC, RSA and elliptic-curve
// signatures, AES and RSA encryption, and key derivation from passwords, secrets and other keys. It does not generate
// RSA keys, which would take seconds that no limit accounts for.
//
// Promises are settled immediately, except for slow operations: RSA private key operations and PBKDF2 run on other
// goroutines, at most one per processor.
//
// # Source files
//
//   - webcrypto.go has the globals and runs operations; arguments.go parses their arguments.
//   - schemes.go lists the algorithms, and signs and verifies; ciphers.go encrypts; derive.go hashes and derives.
//   - key.go has CryptoKey and checks its usages; jwk.go has JSON Web Keys; rsa.go parses RSA private keys.
//   - import.go has importKey and the size limit of RSA keys; export.go has exportKey and generateKey.
//   - For node:crypto, nodekeys.go has asymmetric keys, nodesign.go signatures, and scrypt.go scrypt with its limits.
package webcrypto

import (
	"context"
	"crypto/hmac"
	"reflect"
	"runtime"
	"sync"

	"github.com/dop251/goja"
	"github.com/google/uuid"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Globals returns the globals crypto and CryptoKey.
func Globals() []js.Global {
	return []js.Global{
		{Name: "crypto", New: func(vm *js.VM) goja.Value {
			return vm.NewLazyObject([]js.Export{
				native.Function("getRandomValues", 1, randomValues),
				native.Function("randomUUID", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
					return vm.Runtime().ToValue(uuid.Must(uuid.NewRandomFromReader(vm.RandomReader("uuid"))).String())
				}),
				{Name: "subtle", New: func(vm *js.VM) goja.Value { return vm.NewLazyObject(subtle()) }},
			})
		}},
		{Name: "CryptoKey", New: func(vm *js.VM) goja.Value { return keyClassOf(vm).class }},
	}
}

func subtle() []js.Export {
	return []js.Export{
		operation("digest", 2, digest),
		operation("importKey", 5, importKey),
		operation("exportKey", 2, exportKey),
		operation("generateKey", 3, generateKey),
		operation("sign", 3, sign),
		operation("verify", 4, verify),
		operation("encrypt", 3, encrypt),
		operation("decrypt", 3, decrypt),
		operation("deriveBits", 3, deriveBits),
		operation("deriveKey", 5, deriveKey),
		operation("wrapKey", 4, wrapKey),
		operation("unwrapKey", 7, unwrapKey),
		native.Function("timingSafeEqual", 2, timingSafeEqual),
	}
}

// maxRandom is the standard's limit on the bytes of one getRandomValues call.
const maxRandom = 65536

// randomValues fills a typed array of integers with random bits.
func randomValues(vm *js.VM, call goja.FunctionCall) goja.Value {
	v := call.Argument(0)
	obj, ok := v.(*goja.Object)
	if !ok || !holdsIntegers(obj.ExportType()) {
		domexception.Throw(
			vm, "TypeMismatchError", "getRandomValues: expected a typed array of integers, got %s", native.TypeName(v),
		)
	}

	b, ok := vm.BytesOf(obj)
	if !ok {
		vm.ThrowType("getRandomValues: the array's buffer is detached")
	}
	if len(b) > maxRandom {
		domexception.Throw(
			vm, "QuotaExceededError", "getRandomValues: expected at most %d bytes, got %d", maxRandom, len(b),
		)
	}

	_, _ = vm.RandomReader("bytes").Read(b) // the random source never fails
	return v
}

func holdsIntegers(t reflect.Type) bool {
	if t == nil || t.Kind() != reflect.Slice {
		return false
	}
	kind := t.Elem().Kind()
	return kind >= reflect.Int8 && kind <= reflect.Uint64
}

// job is a crypto.subtle call whose arguments have been parsed. The function in do computes the result: a []byte, a
// bool, a *key, a *keyPair, a *jwk, or a func() job that continues on the VM. do may run on another goroutine, so it
// must not use the VM.
type job struct {
	runsInBackground bool // run on another goroutine
	size             int  // bytes of input
	do               func() (any, error)
}

// completedJob returns a job with a precomputed result.
func completedJob(result any, err error) job {
	return job{do: func() (any, error) { return result, err }}
}

// operation defines a crypto.subtle method that runs the job returned by prepare. The method always returns a promise.
// If prepare throws, the promise is rejected.
func operation(name string, arity int, prepare func(*js.VM, []goja.Value) job) js.Export {
	return native.Function(name, arity, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		var j job
		ex := vm.Runtime().Try(func() {
			if len(call.Arguments) < arity {
				vm.ThrowType("%s: expected %d arguments, got %d", name, arity, len(call.Arguments))
			}
			j = prepare(vm, call.Arguments)
		})
		if ex != nil {
			promise, _, reject := vm.NewPromise()
			reject(ex.Value())
			return promise
		}

		if j.runsInBackground {
			return js.Async(vm, func(ctx context.Context) (any, error) { return runThrottled(ctx, j.do) }, resultValue)
		}
		return j.runNow(vm)
	})
}

// runNow runs a quick job on the VM's goroutine, and returns a promise that is already settled.
func (j job) runNow(vm *js.VM) goja.Value {
	promise, resolve, reject := vm.NewPromise()
	var v any
	var err error
	vm.RunOutsideCPULimit(j.size, func() { v, err = j.do() })
	if err != nil {
		reject(vm.Error(err))
		return promise
	}

	if ex := vm.Runtime().Try(func() { resolve(resultValue(vm, v)) }); ex != nil {
		reject(ex.Value())
	}
	return promise
}

// processors is a semaphore that allows at most GOMAXPROCS slow jobs to run at once.
var processors = sync.OnceValue(func() chan struct{} { return make(chan struct{}, runtime.GOMAXPROCS(0)) })

// runThrottled waits for a slot in the processors semaphore, and holds the slot while it calls do. It returns an error
// if ctx is done first.
func runThrottled(ctx context.Context, do func() (any, error)) (any, error) {
	select {
	case processors() <- struct{}{}:
		defer func() { <-processors() }()
		return do()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// resultValue converts a job's result to a JavaScript value.
func resultValue(vm *js.VM, v any) goja.Value {
	switch v := v.(type) {
	case func() job:
		next, err := v().do()
		vm.Must(err)
		return resultValue(vm, next)
	case []byte:
		return vm.ArrayBuffer(v)
	case *key:
		return v.object(vm)
	case *keyPair:
		obj := vm.Runtime().NewObject()
		native.Set(vm, obj, "publicKey", v.public.object(vm))
		native.Set(vm, obj, "privateKey", v.private.object(vm))
		return obj
	case *jwk:
		return v.object(vm)
	}
	return vm.Runtime().ToValue(v)
}

// timingSafeEqual is Cloudflare's extension of crypto.subtle. Unlike the standard methods, it is synchronous.
func timingSafeEqual(vm *js.VM, call goja.FunctionCall) goja.Value {
	a := bytesOf(vm, "timingSafeEqual", call.Argument(0))
	b := bytesOf(vm, "timingSafeEqual", call.Argument(1))
	if len(a) != len(b) {
		vm.ThrowType("timingSafeEqual: both buffers must have the same byte length: compare their digests instead")
	}
	return vm.Runtime().ToValue(hmac.Equal(a, b))
}

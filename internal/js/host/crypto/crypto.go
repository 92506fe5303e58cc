// Package crypto implements the module "dgate/crypto": digests, HMACs and random values. Ciphers, signatures and keys
// are in crypto.subtle; see package webcrypto.
package crypto

import (
	"crypto/hmac"
	"crypto/rand"
	"encoding/hex"
	"math/big"

	"github.com/dop251/goja"
	"github.com/google/uuid"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// maxRandom is the maximum number of bytes that one call of randomBytes returns.
const maxRandom = 1 << 20

// Module returns the module "dgate/crypto".
func Module() js.Module {
	// The numbers are the functions' "length" properties: how many arguments they declare.
	exports := []js.Export{
		native.Function("createHash", 1, createHash),
		native.Function("getHashes", 0, getHashes),
		native.Function("createHmac", 2, createHmac),
		native.Function("hmac", 4, hmacOf),
		native.Function("randomBytes", 1, randomBytes),
		native.Function("randomInt", 2, randomInt),
		native.Function("randomUUID", 0, randomUUID),
		native.Function("hexEncode", 1, hexEncode),
		native.Function("timingSafeEqual", 2, timingSafeEqual),
		native.Function("verifyPassword", 2, verifyPassword),
	}

	for _, alg := range algorithms {
		exports = append(exports, hashFunction(alg))
	}
	return js.Module{Name: "dgate/crypto", Exports: exports}
}

// hashFunction returns the export that hashes with alg in one step, such as sha256(data, encoding).
func hashFunction(alg algorithm) js.Export {
	return native.Function(alg.exportName, 2, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		h := alg.newHash()
		writeToHash(vm, h, bytesArg(vm, alg.exportName, call.Argument(0)))
		return encodeDigest(vm, h.Sum(nil), call.Argument(1))
	})
}

func createHash(vm *js.VM, call goja.FunctionCall) goja.Value {
	a := algorithmArg(vm, "createHash", call.Argument(0))
	return newHasher(vm, a.newHash())
}

func createHmac(vm *js.VM, call goja.FunctionCall) goja.Value {
	a := algorithmArg(vm, "createHmac", call.Argument(0))
	return newHasher(vm, hmac.New(a.newHash, bytesArg(vm, "createHmac", call.Argument(1))))
}

// hmacOf implements hmac(algorithm, key, data, encoding).
func hmacOf(vm *js.VM, call goja.FunctionCall) goja.Value {
	a := algorithmArg(vm, "hmac", call.Argument(0))
	h := hmac.New(a.newHash, bytesArg(vm, "hmac", call.Argument(1)))
	writeToHash(vm, h, bytesArg(vm, "hmac", call.Argument(2)))
	return encodeDigest(vm, h.Sum(nil), call.Argument(3))
}

func getHashes(vm *js.VM, _ goja.FunctionCall) goja.Value {
	names := make([]any, len(algorithms))
	for i, a := range algorithms {
		names[i] = a.name
	}
	return vm.Runtime().NewArray(names...)
}

func randomBytes(vm *js.VM, call goja.FunctionCall) goja.Value {
	n := call.Argument(0).ToFloat()
	if n != float64(int(n)) || n < 1 || n > maxRandom {
		vm.ThrowType("randomBytes: invalid size %s, expected an integer from 1 to %d", call.Argument(0), maxRandom)
	}

	b := make([]byte, int(n))
	_, _ = vm.RandomReader("bytes").Read(b) // the random source never fails
	return vm.ArrayBuffer(b)
}

// randomInt implements randomInt(max) and randomInt(min, max), which return an integer n with min <= n < max.
func randomInt(vm *js.VM, call goja.FunctionCall) goja.Value {
	low := 0.0
	high := call.Argument(0).ToFloat()
	if len(call.Arguments) > 1 && !goja.IsUndefined(call.Argument(1)) {
		low = high
		high = call.Argument(1).ToFloat()
	}

	const maxSafeInteger = 1 << 53
	areIntegers := low == float64(int64(low)) && high == float64(int64(high))
	if !areIntegers || low < -maxSafeInteger || high > maxSafeInteger {
		vm.ThrowType("randomInt: expected safe integers, as in randomInt(max) or randomInt(min, max)")
	}
	if high <= low {
		vm.ThrowType(
			"randomInt: the range from %d to %d is empty: max must be greater than min", int64(low), int64(high),
		)
	}

	// The label "integers" selects a stream of random numbers, which is repeatable when a request is replayed to test a
	// change.
	n, err := rand.Int(vm.RandomReader("integers"), big.NewInt(int64(high)-int64(low)))
	vm.Must(err)
	return vm.Runtime().ToValue(int64(low) + n.Int64())
}

// randomUUID returns a version 4 UUID.
func randomUUID(vm *js.VM, _ goja.FunctionCall) goja.Value {
	return vm.Runtime().ToValue(uuid.Must(uuid.NewRandomFromReader(vm.RandomReader("uuid"))).String())
}

func hexEncode(vm *js.VM, call goja.FunctionCall) goja.Value {
	return vm.Runtime().ToValue(hex.EncodeToString(bytesArg(vm, "hexEncode", call.Argument(0))))
}

// timingSafeEqual reports whether two strings or buffers are equal. Its running time depends only on their lengths,
// which therefore should not be secret.
func timingSafeEqual(vm *js.VM, call goja.FunctionCall) goja.Value {
	a := bytesArg(vm, "timingSafeEqual", call.Argument(0))
	b := bytesArg(vm, "timingSafeEqual", call.Argument(1))
	return vm.Runtime().ToValue(hmac.Equal(a, b))
}

// bytesArg returns the bytes of a string (as UTF-8) or buffer argument.
func bytesArg(vm *js.VM, what string, v goja.Value) []byte {
	data, ok := vm.BytesOf(v)
	if !ok {
		vm.ThrowType(
			"%s failed: invalid type %s, expected a string, an ArrayBuffer or a typed array", what, native.TypeName(v),
		)
	}
	return data
}

package crypto

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// algorithm describes a hash function. getHashes() lists it as name, such as "sha512-256". The module exports it under
// the JavaScript identifier exportName, such as sha512_256.
type algorithm struct {
	name, exportName string
	newHash          func() hash.Hash
}

var algorithms = []algorithm{
	{"md5", "md5", md5.New},
	{"sha1", "sha1", sha1.New},
	{"sha224", "sha224", sha256.New224},
	{"sha256", "sha256", sha256.New},
	{"sha384", "sha384", sha512.New384},
	{"sha512", "sha512", sha512.New},
	{"sha512-224", "sha512_224", sha512.New512_224},
	{"sha512-256", "sha512_256", sha512.New512_256},
}

// algorithmArg returns the algorithm that v names, or throws. Case and separators are ignored, so "SHA512-256",
// "sha512_256" and "sha512/256" are equivalent.
func algorithmArg(vm *js.VM, what string, v goja.Value) algorithm {
	name := strings.NewReplacer("_", "", "-", "", "/", "").Replace(strings.ToLower(v.String()))
	var known []string
	for _, a := range algorithms {
		if strings.ReplaceAll(a.name, "-", "") == name {
			return a
		}
		known = append(known, a.name)
	}

	vm.ThrowType("%s: unknown algorithm %q, expected one of %s", what, v.String(), strings.Join(known, ", "))
	return algorithm{}
}

// writeToHash hashes data. The time for large inputs is not charged to the CPU limit.
func writeToHash(vm *js.VM, h hash.Hash, data []byte) {
	vm.RunOutsideCPULimit(len(data), func() { h.Write(data) })
}

// encodeDigest returns sum as a string in the requested encoding, or as an ArrayBuffer if the encoding is missing.
func encodeDigest(vm *js.VM, sum []byte, encoding goja.Value) goja.Value {
	// A number is the index that list.map(sha256) passes.
	if native.IsNullish(encoding) || goja.IsNumber(encoding) {
		return vm.ArrayBuffer(sum)
	}

	rt := vm.Runtime()
	switch strings.ToLower(encoding.String()) {
	case "hex":
		return rt.ToValue(hex.EncodeToString(sum))
	case "base64", "b64":
		return rt.ToValue(base64.StdEncoding.EncodeToString(sum))
	case "base64raw", "b64raw":
		return rt.ToValue(base64.RawStdEncoding.EncodeToString(sum))
	case "base64url", "b64url":
		return rt.ToValue(base64.URLEncoding.EncodeToString(sum))
	case "base64rawurl", "b64rawurl":
		return rt.ToValue(base64.RawURLEncoding.EncodeToString(sum))
	}

	vm.ThrowType(
		"unknown digest encoding %.20q: use hex, base64, base64raw, base64url or base64rawurl, or omit it",
		encoding.String(),
	)
	return nil
}

// methods holds the JavaScript methods of hash objects. All hash objects of a VM share them.
type methods struct{ update, digest *goja.Object }

type methodsKey struct{}

func methodsOf(vm *js.VM) *methods {
	return vm.CachedValue(methodsKey{}, func(vm *js.VM) any {
		m := &methods{}
		m.update = vm.NewFunction("update", 1, func(call goja.FunctionCall) goja.Value {
			writeToHash(vm, hasherOf(vm, call.This).h, bytesArg(vm, "update", call.Argument(0)))
			return call.This
		})
		m.digest = vm.NewFunction("digest", 1, func(call goja.FunctionCall) goja.Value {
			return encodeDigest(vm, hasherOf(vm, call.This).h.Sum(nil), call.Argument(0))
		})
		return m
	}).(*methods)
}

// newHasher returns an object with the methods update(data), which is chainable, and digest(encoding), which may be
// called repeatedly, even after further updates.
func newHasher(vm *js.VM, h hash.Hash) goja.Value {
	return vm.Runtime().NewDynamicObject(&hasher{h: h, methods: methodsOf(vm)})
}

func hasherOf(vm *js.VM, this goja.Value) *hasher {
	if h, ok := native.GoData[*hasher](this); ok {
		return h
	}
	vm.ThrowType("this method must be called on the result of createHash or createHmac")
	return nil
}

// hasher is the state behind the objects of createHash and createHmac.
type hasher struct {
	h       hash.Hash
	methods *methods
}

var _ goja.DynamicObject = (*hasher)(nil)

// Get implements goja.DynamicObject.
func (h *hasher) Get(key string) goja.Value {
	switch key {
	case "update":
		return h.methods.update
	case "digest":
		return h.methods.digest
	}
	return nil
}

// Set implements goja.DynamicObject: nothing can be set.
func (h *hasher) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (h *hasher) Has(key string) bool { return key == "update" || key == "digest" }

// Delete implements goja.DynamicObject.
func (h *hasher) Delete(key string) bool { return !h.Has(key) }

// Keys implements goja.DynamicObject.
func (h *hasher) Keys() []string { return nil }

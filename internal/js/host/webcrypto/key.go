package webcrypto

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"math/big"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// key is the Go state of a CryptoKey.
type key struct {
	scheme      *scheme
	hash        string // name of the hash function, if scheme.needsHash is set
	curve       string // name of the elliptic curve, for ECDSA and ECDH
	material    any    // []byte, or a key type of Go's crypto packages
	extractable bool
	usages      []string

	class  *keyClass
	values map[string]goja.Value // caches the JavaScript values of the properties "usages" and "algorithm"
}

// keyPair is a CryptoKeyPair.
type keyPair struct{ public, private *key }

// kind returns the key's type: "public", "private" or "secret".
func (k *key) kind() string {
	switch k.material.(type) {
	case *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey:
		return "public"
	case *rsa.PrivateKey, *ecdsa.PrivateKey, ed25519.PrivateKey:
		return "private"
	}
	return "secret"
}

// checkUsages returns an error unless k.usages is valid for k's algorithm and type (public, private or secret). what
// names the operation, for the error.
func (k *key) checkUsages(what string) error {
	allowed := k.scheme.usagesByKeyType[k.kind()]
	for _, u := range k.usages {
		if !slices.Contains(allowed, u) {
			return domexception.Errorf(
				"SyntaxError", "%s: a %s %s key does not support %q, only %s", what, k.kind(), k.scheme.name, u,
				orNothing(allowed),
			)
		}
	}

	if len(k.usages) == 0 && k.kind() != "public" {
		return domexception.Errorf(
			"SyntaxError", "%s: the key needs usages, some of %s", what, strings.Join(allowed, ", "),
		)
	}
	return nil
}

func orNothing(list []string) string {
	if len(list) == 0 {
		return "nothing"
	}
	return strings.Join(list, ", ")
}

// usableKeyArg returns v as a CryptoKey. It throws unless the key is for the algorithm p and its usages include the
// operation p.method.
func usableKeyArg(p params, v goja.Value) *key {
	k := keyArg(p.vm, p.method, v)
	if s := p.lookUpScheme(); s != k.scheme {
		domexception.Throw(
			p.vm, "InvalidAccessError", "%s: the key is for %s, not for %s", p.method, k.scheme.name, s.name,
		)
	}
	if !slices.Contains(k.usages, p.method) {
		domexception.Throw(
			p.vm, "InvalidAccessError", "%s: the key must not be used for %s, only for %s", p.method, p.method,
			orNothing(k.usages),
		)
	}
	return k
}

func keyArg(vm *js.VM, what string, v goja.Value) *key {
	if k, ok := native.GoData[*key](v); ok {
		return k
	}
	vm.ThrowType("%s: expected a CryptoKey, got %s", what, native.TypeName(v))
	return nil
}

// keyClass is the CryptoKey class of one VM.
type keyClass struct {
	vm           *js.VM
	class, proto *goja.Object
}

type keyClassKey struct{}

func keyClassOf(vm *js.VM) *keyClass {
	return vm.CachedValue(keyClassKey{}, func(vm *js.VM) any {
		class := vm.Runtime().ToValue(func(goja.ConstructorCall) *goja.Object {
			vm.ThrowType("CryptoKey: keys come from crypto.subtle.importKey and generateKey")
			return nil
		}).(*goja.Object)
		native.DefineMember(vm, class, "name", vm.Runtime().ToValue("CryptoKey"))
		proto := class.Get("prototype").(*goja.Object)
		vm.Must(proto.SetSymbol(goja.SymToStringTag, "CryptoKey"))
		return &keyClass{vm: vm, class: class, proto: proto}
	}).(*keyClass)
}

// object returns a CryptoKey backed by k, which must not be in use on another VM.
func (k *key) object(vm *js.VM) *goja.Object {
	k.class = keyClassOf(vm)
	obj := vm.Runtime().NewDynamicObject(k)
	vm.Must(obj.SetPrototype(k.class.proto))
	return obj
}

var _ goja.DynamicObject = (*key)(nil)

// Get implements goja.DynamicObject.
func (k *key) Get(name string) goja.Value {
	if v := k.values[name]; v != nil {
		return v
	}

	vm := k.class.vm
	var v goja.Value
	switch name {
	case "type":
		return vm.Runtime().ToValue(k.kind())
	case "extractable":
		return vm.Runtime().ToValue(k.extractable)
	case "usages":
		v = native.Strings(vm, k.usages)
	case "algorithm":
		v = k.algorithm(vm)
	default:
		return nil
	}

	if k.values == nil {
		k.values = map[string]goja.Value{}
	}
	k.values[name] = v
	return v
}

// algorithm creates the value of the property CryptoKey.algorithm.
func (k *key) algorithm(vm *js.VM) goja.Value {
	rt := vm.Runtime()
	obj := rt.NewObject()
	native.Set(vm, obj, "name", rt.ToValue(k.scheme.name))

	if k.hash != "" {
		hash := rt.NewObject()
		native.Set(vm, hash, "name", rt.ToValue(k.hash))
		native.Set(vm, obj, "hash", hash)
	}
	if k.curve != "" {
		native.Set(vm, obj, "namedCurve", rt.ToValue(k.curve))
	}

	switch m := k.material.(type) {
	case []byte:
		if k.scheme.hasLength {
			native.Set(vm, obj, "length", rt.ToValue(8*len(m))) // in bits
		}
	case *rsa.PublicKey:
		setRSAParams(vm, obj, m)
	case *rsa.PrivateKey:
		setRSAParams(vm, obj, &m.PublicKey)
	}
	return obj
}

func setRSAParams(vm *js.VM, obj *goja.Object, pub *rsa.PublicKey) {
	native.Set(vm, obj, "modulusLength", vm.Runtime().ToValue(pub.N.BitLen()))
	native.Set(vm, obj, "publicExponent", native.Uint8Array(vm, big.NewInt(int64(pub.E)).Bytes()))
}

var keyProperties = []string{"type", "extractable", "algorithm", "usages"}

// Set implements goja.DynamicObject: nothing can be set.
func (k *key) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (k *key) Has(name string) bool { return slices.Contains(keyProperties, name) }

// Delete implements goja.DynamicObject.
func (k *key) Delete(name string) bool { return !k.Has(name) }

// Keys implements goja.DynamicObject.
func (k *key) Keys() []string { return keyProperties }

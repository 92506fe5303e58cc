package webcrypto

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
)

// exportKey implements exportKey(format, key).
func exportKey(vm *js.VM, args []goja.Value) job {
	format := formatArg(vm, "exportKey", args[0])
	k := keyArg(vm, "exportKey", args[1])
	if !k.extractable {
		domexception.Throw(vm, "InvalidAccessError", "exportKey: the key is not extractable")
	}

	if format == "jwk" {
		return completedJob(toJWK(k))
	}

	data, err := k.marshal(format)
	if err != nil {
		return completedJob(nil, domexception.Errorf("OperationError", "exportKey: %v", err))
	}
	if data == nil {
		return completedJob(nil, domexception.Errorf(
			"InvalidAccessError", "exportKey: a %s %s key cannot be exported as %s", k.kind(), k.scheme.name, format,
		))
	}
	return completedJob(data, nil)
}

// marshal encodes k in a binary format. It returns nil if the format does not apply to the key.
func (k *key) marshal(format string) ([]byte, error) {
	kind := k.kind()
	switch {
	case format == "spki" && kind == "public":
		return x509.MarshalPKIXPublicKey(k.material)
	case format == "pkcs8" && kind == "private":
		return x509.MarshalPKCS8PrivateKey(k.material)
	case format == "raw":
		switch m := k.material.(type) {
		case []byte:
			return bytes.Clone(m), nil
		case *ecdsa.PublicKey:
			return m.Bytes()
		case ed25519.PublicKey:
			return bytes.Clone(m), nil
		}
	}
	return nil, nil
}

// generateKey implements generateKey(algorithm, extractable, usages). The result is a secret key or a key pair.
func generateKey(vm *js.VM, args []goja.Value) job {
	algorithm := algorithmArg(vm, "generateKey", args[0])
	extractable, usages := args[1], args[2]
	k := newKey(algorithm, extractable, usages) // without key material so far
	switch k.scheme.jwkType {
	case "oct": // a symmetric key
		byteLength := k.requestedBits(algorithm) / 8
		if k.scheme.isAES() && !isAESKeySize(byteLength) {
			domexception.Throw(
				vm, "OperationError", "generateKey: the length is %d bits, expected 128, 192 or 256", 8*byteLength,
			)
		}
		secret := make([]byte, byteLength)
		_, _ = rand.Read(secret) // crypto/rand.Read never fails
		k.material = secret
		return completedJob(k, k.checkUsages("generateKey"))
	case "EC":
		private, err := ecdsa.GenerateKey(curves[k.curve], rand.Reader)
		vm.Must(err)
		return keyPairJob(k, private, &private.PublicKey)
	case "OKP": // Ed25519
		public, private, err := ed25519.GenerateKey(rand.Reader)
		vm.Must(err)
		return keyPairJob(k, private, public)
	}

	return completedJob(nil, domexception.Errorf(
		"NotSupportedError",
		"generateKey: %s keys cannot be generated here; generate them elsewhere and import them",
		k.scheme.name,
	))
}

// requestedBits returns the size in bits that p requests for the new secret key k. For HMAC, the size defaults to the
// block size of the hash.
func (k *key) requestedBits(p params) int {
	if v := p.get("length"); k.hash != "" && goja.IsUndefined(v) {
		return 8 * hashes[k.hash].New().BlockSize()
	}

	n := p.integerInRange("length", 8, 1<<16)
	if n%8 != 0 {
		domexception.Throw(
			p.vm, "NotSupportedError", "%s: the length is %d bits, expected a multiple of 8", p.method, n,
		)
	}
	return n
}

// keyPairJob returns a completed job whose result is a key pair. Both keys are copies of k with the given key material,
// and each keeps only the usages that apply to it.
func keyPairJob(k *key, private, public any) job {
	forPrivate := []string{"sign"}
	forPublic := []string{"verify"}
	if k.scheme.sign == nil { // ECDH, whose public key has no usages
		forPrivate = k.scheme.usagesByKeyType["private"]
		forPublic = nil
	}

	all := slices.Concat(forPrivate, forPublic)
	for _, usage := range k.usages {
		if !slices.Contains(all, usage) {
			return completedJob(nil, domexception.Errorf(
				"SyntaxError", "generateKey: %s keys do not support %q, only %s", k.scheme.name, usage,
				strings.Join(all, ", "),
			))
		}
	}

	newHalf := func(material any, usages []string, extractable bool) *key {
		part := *k
		part.material = material
		part.extractable = extractable
		part.usages = slices.DeleteFunc(slices.Clone(k.usages), func(u string) bool {
			return !slices.Contains(usages, u)
		})
		return &part
	}

	pair := keyPair{
		private: newHalf(private, forPrivate, k.extractable),
		public:  newHalf(public, forPublic, true /* extractable */),
	}
	return completedJob(&pair, pair.private.checkUsages("generateKey"))
}

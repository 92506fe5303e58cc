package webcrypto

import (
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/hkdf"
	"crypto/pbkdf2"
	"fmt"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

const (
	// maxIterations is the maximum PBKDF2 iteration count. That many iterations take about a third of a second.
	maxIterations = 1_000_000
	// maxDerived is the maximum number of bytes that one call derives.
	maxDerived = 256
)

// digest implements digest(algorithm, data).
func digest(vm *js.VM, args []goja.Value) job {
	h := hashes[hashOf(vm, "digest", args[0])].New()
	data := bytesOf(vm, "digest", args[1])
	return job{size: len(data), do: func() (any, error) {
		h.Write(data)
		return h.Sum(nil), nil
	}}
}

// deriveBits implements deriveBits(algorithm, key, length). length is in bits.
func deriveBits(vm *js.VM, args []goja.Value) job {
	p := algorithmArg(vm, "deriveBits", args[0])
	if native.IsNullish(args[2]) && strings.EqualFold(p.name, "ECDH") {
		return derivation(p, usableKeyArg(p, args[1]), 0) // 0: the whole shared secret
	}

	bits := args[2].ToFloat()
	wholeBytes := bits == float64(int(bits)) && int(bits)%8 == 0
	if !wholeBytes || bits <= 0 || bits > 8*maxDerived {
		domexception.Throw(
			vm, "OperationError", "deriveBits: the length is %s bits, expected a multiple of 8 up to %d", args[2],
			8*maxDerived,
		)
	}
	return derivation(p, usableKeyArg(p, args[1]), int(bits)/8)
}

// deriveKey implements deriveKey(algorithm, baseKey, derivedKeyAlgorithm, extractable, usages).
func deriveKey(vm *js.VM, args []goja.Value) job {
	p := algorithmArg(vm, "deriveKey", args[0])
	target := algorithmArg(vm, "deriveKey", args[2])
	base := usableKeyArg(p, args[1])
	derivedKey := newKey(target, args[3], args[4])
	if derivedKey.scheme.jwkType != "oct" { // "oct" is a symmetric key
		domexception.Throw(
			vm,
			"NotSupportedError",
			"deriveKey: %s keys cannot be derived, only HMAC and AES keys",
			derivedKey.scheme.name,
		)
	}

	// Wrap the job that derives the bytes, so that it returns them as a key.
	deriveJob := derivation(p, base, derivedKey.requestedBits(target)/8)
	deriveSecret := deriveJob.do
	deriveJob.do = func() (any, error) {
		secret, err := deriveSecret()
		if err != nil {
			return nil, err
		}
		derivedKey.material = secret
		if err := derivedKey.checkMaterial(); err != nil {
			return nil, err
		}
		return derivedKey, derivedKey.checkUsages("deriveKey")
	}
	return deriveJob
}

// derivation returns a job that derives size bytes from k. A job is the part of an operation that needs no VM.
func derivation(p params, k *key, size int) job {
	if k.scheme.name == "ECDH" {
		return ecdhAgreement(p, k, size)
	}

	h := hashes[p.hash()]
	salt := p.bytes("salt")
	secret := k.material.([]byte)
	if k.scheme.name == "PBKDF2" {
		const maxInlineIterations = 100
		iterations := pbkdf2Iterations(p, size, h.Size())
		derive := func() (any, error) {
			return derivationResult(pbkdf2.Key(h.New, string(secret), salt, iterations, size))
		}
		return job{do: derive, runsInBackground: iterations > maxInlineIterations}
	}

	// HKDF is the only other scheme that can derive keys.
	info := p.bytes("info")
	derive := func() (any, error) { return derivationResult(hkdf.Key(h.New, secret, salt, string(info), size)) }
	return job{do: derive}
}

// pbkdf2Iterations returns the parameter iterations. It throws if deriving size bytes, with a hash of hashSize bytes,
// would take more than maxIterations in all.
func pbkdf2Iterations(p params, size, hashSize int) int {
	iterations := p.integerInRange("iterations", 1, maxIterations)
	blocks := (size + hashSize - 1) / hashSize // each block of output repeats all iterations
	if iterations*blocks > maxIterations {
		domexception.Throw(
			p.vm, "OperationError", "%s: %d bytes with %d iterations take too long, expected at most %d iterations",
			p.method, size, iterations, maxIterations/blocks,
		)
	}
	return iterations
}

// ecdhAgreement returns a job that derives size bytes of the ECDH shared secret, or all of it if size is 0.
func ecdhAgreement(p params, k *key, size int) job {
	peer := keyArg(p.vm, p.method+": public", p.get("public"))
	peerKey, isPublic := peer.material.(*ecdsa.PublicKey)
	ownKey, isPrivate := k.material.(*ecdsa.PrivateKey)
	compatible := peer.scheme == k.scheme && peer.curve == k.curve
	if !isPublic || !isPrivate || !compatible {
		domexception.Throw(
			p.vm, "InvalidAccessError", "%s: public must be an ECDH public key on the curve %s", p.method, k.curve,
		)
	}

	return job{do: func() (any, error) {
		secret, err := sharedSecret(ownKey, peerKey)
		if err == nil && size > len(secret) {
			err = fmt.Errorf("%s: the curve %s gives %d bits, not %d", p.method, k.curve, 8*len(secret), 8*size)
		}
		if err != nil {
			return derivationResult(nil, err)
		}
		if size == 0 {
			return secret, nil
		}
		return secret[:size], nil
	}}
}

// sharedSecret performs the ECDH key agreement.
func sharedSecret(own *ecdsa.PrivateKey, peer *ecdsa.PublicKey) ([]byte, error) {
	private, err := own.ECDH()
	if err != nil {
		return nil, err
	}
	public, err := peer.ECDH()
	if err != nil {
		return nil, err
	}
	return private.ECDH(public)
}

// derivationResult returns the result of a job, with any error as an OperationError.
func derivationResult(b []byte, err error) (any, error) {
	if err != nil {
		return nil, domexception.Errorf("OperationError", "%v", err)
	}
	return b, nil
}

// newGCM returns the AES-GCM cipher for p and k, with the IV and the additional data.
func newGCM(p params, k *key) (c cipher.AEAD, iv, additional []byte) {
	iv = p.bytes("iv")
	additional = p.optionalBytes("additionalData")
	tagBits := 128
	if v := p.get("tagLength"); !goja.IsUndefined(v) {
		tagBits = p.integerInRange("tagLength", 96, 128)
	}

	block := newAESCipher(p, k)
	bothNonstandard := tagBits != 128 && len(iv) != 12 // crypto/cipher can vary only one of the two sizes
	if len(iv) == 0 || tagBits%8 != 0 || bothNonstandard {
		domexception.Throw(
			p.vm, "OperationError",
			"%s: expected an iv (12 bytes recommended) and a tagLength of 128, got %d bytes and %d bits",
			p.method, len(iv), tagBits,
		)
	}

	var err error
	if tagBits == 128 {
		c, err = cipher.NewGCMWithNonceSize(block, len(iv))
	} else {
		c, err = cipher.NewGCMWithTagSize(block, tagBits/8)
	}
	p.vm.Must(err)
	return c, iv, additional
}

package webcrypto

import (
	gocrypto "crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"math/big"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
)

// scheme describes a Web Crypto algorithm that uses keys, such as HMAC or AES-GCM.
type scheme struct {
	name            string
	usagesByKeyType map[string][]string // allowed usages by key type: public, private or secret
	needsHash       bool                // creating a key requires the "hash" parameter
	needsCurve      bool                // creating a key requires the "namedCurve" parameter
	hasLength       bool                // key.algorithm has a "length" property
	jwkType         string              // the key type ("kty") in a JSON Web Key
	algPrefix       string              // the part of a JSON Web Key's "alg" before the hash size, such as "HS"
	sign            func(s signing, data []byte) ([]byte, error)
	verify          func(s signing, signature, data []byte) (bool, error)
	isSlow          bool   // signing and decrypting are slow, so they run on another goroutine
	paramsHint      string // the inputs besides the key that a decryption error names, such as " and iv"
}

func (s *scheme) isAES() bool { return strings.HasPrefix(s.name, "AES-") }

var (
	forSignatures = map[string][]string{"secret": {"sign", "verify"}, "public": {"verify"}, "private": {"sign"}}
	forEncryption = map[string][]string{"secret": {"encrypt", "decrypt", "wrapKey", "unwrapKey"}}
	forDerivation = map[string][]string{"secret": {"deriveKey", "deriveBits"}}
)

var schemes = []scheme{
	{
		name:            "HMAC",
		usagesByKeyType: forSignatures,
		needsHash:       true,
		hasLength:       true,
		jwkType:         "oct",
		algPrefix:       "HS",
		sign:            signHMAC,
		verify:          verifyHMAC,
	},
	{
		name:            "RSASSA-PKCS1-v1_5",
		usagesByKeyType: forSignatures,
		needsHash:       true,
		jwkType:         "RSA",
		algPrefix:       "RS",
		sign:            signRSA,
		verify:          verifyRSA,
		isSlow:          true,
	},
	{
		name:            "RSA-PSS",
		usagesByKeyType: forSignatures,
		needsHash:       true,
		jwkType:         "RSA",
		algPrefix:       "PS",
		sign:            signPSS,
		verify:          verifyPSS,
		isSlow:          true,
	},
	{
		name:            "ECDSA",
		usagesByKeyType: forSignatures,
		needsCurve:      true,
		jwkType:         "EC",
		sign:            signECDSA,
		verify:          verifyECDSA,
	},
	{name: "Ed25519", usagesByKeyType: forSignatures, jwkType: "OKP", sign: signEd25519, verify: verifyEd25519},
	{
		name:            "ECDH",
		usagesByKeyType: map[string][]string{"public": {}, "private": {"deriveKey", "deriveBits"}},
		needsCurve:      true,
		jwkType:         "EC",
	},
	{
		name:            "RSA-OAEP",
		usagesByKeyType: map[string][]string{"public": {"encrypt", "wrapKey"}, "private": {"decrypt", "unwrapKey"}},
		needsHash:       true,
		jwkType:         "RSA",
		algPrefix:       "RSA-OAEP-",
		isSlow:          true,
	},
	{
		name:            "AES-GCM",
		usagesByKeyType: forEncryption,
		hasLength:       true,
		jwkType:         "oct",
		paramsHint:      ", iv and additionalData",
	},
	{name: "AES-CBC", usagesByKeyType: forEncryption, hasLength: true, jwkType: "oct", paramsHint: " and iv"},
	{name: "AES-CTR", usagesByKeyType: forEncryption, hasLength: true, jwkType: "oct"},
	{
		name:            "AES-KW",
		usagesByKeyType: map[string][]string{"secret": {"wrapKey", "unwrapKey"}},
		hasLength:       true,
		jwkType:         "oct",
	},
	{name: "PBKDF2", usagesByKeyType: forDerivation},
	{name: "HKDF", usagesByKeyType: forDerivation},
}

var curves = map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}

// signing holds the parameters for signing or verifying.
type signing struct {
	key        *key
	hash       gocrypto.Hash
	saltLength int // salt length in bytes, for RSA-PSS
}

func (s signing) sum(data []byte) []byte {
	h := s.hash.New()
	h.Write(data)
	return h.Sum(nil)
}

// signingOf returns the parameters for signing or verifying with k. ECDSA takes its hash from p instead of the key.
func signingOf(p params, k *key) signing {
	if k.scheme.sign == nil {
		domexception.Throw(p.vm, "NotSupportedError", "%s: %s is not for signatures", p.method, k.scheme.name)
	}

	s := signing{key: k, hash: hashes[k.hash]}
	if k.scheme.needsCurve { // ECDSA
		s.hash = hashes[p.hash()]
	}
	if k.scheme.algPrefix == "PS" { // RSA-PSS
		s.saltLength = p.integerInRange("saltLength", 1, 1024)
	}
	return s
}

// sign implements sign(algorithm, key, data).
func sign(vm *js.VM, args []goja.Value) job {
	p := algorithmArg(vm, "sign", args[0])
	k := usableKeyArg(p, args[1])
	s := signingOf(p, k)
	data := bytesOf(vm, "sign", args[2])
	return job{runsInBackground: k.scheme.isSlow, size: len(data), do: func() (any, error) {
		signature, err := k.scheme.sign(s, data)
		if err != nil {
			return nil, domexception.Errorf("OperationError", "sign: %v", err)
		}
		return signature, nil
	}}
}

// verify implements verify(algorithm, key, signature, data).
func verify(vm *js.VM, args []goja.Value) job {
	p := algorithmArg(vm, "verify", args[0])
	k := usableKeyArg(p, args[1])
	s := signingOf(p, k)
	signature := bytesOf(vm, "verify", args[2])
	data := bytesOf(vm, "verify", args[3])
	return job{size: len(data), do: func() (any, error) {
		ok, err := k.scheme.verify(s, signature, data)
		if err != nil {
			return nil, domexception.Errorf("OperationError", "verify: %v", err)
		}
		return ok, nil
	}}
}

func signHMAC(s signing, data []byte) ([]byte, error) {
	h := hmac.New(s.hash.New, s.key.material.([]byte))
	h.Write(data)
	return h.Sum(nil), nil
}

func verifyHMAC(s signing, signature, data []byte) (bool, error) {
	sum, err := signHMAC(s, data)
	return hmac.Equal(sum, signature), err
}

func signRSA(s signing, data []byte) ([]byte, error) {
	return rsa.SignPKCS1v15(nil, s.key.material.(*rsa.PrivateKey), s.hash, s.sum(data))
}

func verifyRSA(s signing, signature, data []byte) (bool, error) {
	return verificationResult(rsa.VerifyPKCS1v15(s.key.material.(*rsa.PublicKey), s.hash, s.sum(data), signature))
}

func signPSS(s signing, data []byte) ([]byte, error) {
	return rsa.SignPSS(rand.Reader, s.key.material.(*rsa.PrivateKey), s.hash, s.sum(data), s.pss())
}

func verifyPSS(s signing, signature, data []byte) (bool, error) {
	return verificationResult(rsa.VerifyPSS(s.key.material.(*rsa.PublicKey), s.hash, s.sum(data), signature, s.pss()))
}

// pss returns the RSA-PSS options. Go would treat a salt length of 0 as "choose automatically", so signingOf rejects 0.
func (s signing) pss() *rsa.PSSOptions {
	return &rsa.PSSOptions{SaltLength: s.saltLength, Hash: s.hash}
}

// verificationResult converts the error of an RSA verification to a result. An invalid signature yields false without
// an error; other errors are returned.
func verificationResult(err error) (bool, error) {
	if errors.Is(err, rsa.ErrVerification) {
		return false, nil
	}
	return err == nil, err
}

// signECDSA returns the signature in Web Crypto's format: its two integers concatenated, each padded to the size of the
// curve's order.
func signECDSA(s signing, data []byte) ([]byte, error) {
	k := s.key.material.(*ecdsa.PrivateKey)
	a, b, err := ecdsa.Sign(rand.Reader, k, s.sum(data))
	if err != nil {
		return nil, err
	}

	intSize := (k.Params().BitSize + 7) / 8
	signature := make([]byte, 2*intSize)
	a.FillBytes(signature[:intSize])
	b.FillBytes(signature[intSize:])
	return signature, nil
}

func verifyECDSA(s signing, signature, data []byte) (bool, error) {
	k := s.key.material.(*ecdsa.PublicKey)
	intSize := (k.Params().BitSize + 7) / 8
	if len(signature) != 2*intSize {
		return false, nil
	}
	return ecdsa.Verify(
		k, s.sum(data), new(big.Int).SetBytes(signature[:intSize]), new(big.Int).SetBytes(signature[intSize:]),
	), nil
}

func signEd25519(s signing, data []byte) ([]byte, error) {
	return ed25519.Sign(s.key.material.(ed25519.PrivateKey), data), nil
}

func verifyEd25519(s signing, signature, data []byte) (bool, error) {
	return ed25519.Verify(s.key.material.(ed25519.PublicKey), data, signature), nil
}

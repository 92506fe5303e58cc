package webcrypto

import (
	gocrypto "crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Values of crypto.constants in Node.js.
const (
	paddingPKCS1 = 1
	paddingPSS   = 6
	saltAuto     = -2
)

// nodeSign implements signData(algorithm, data, privateKey, options).
func nodeSign(vm *js.VM, call goja.FunctionCall) goja.Value {
	s := readNodeSigning(vm, "sign", call)
	data := bytesOf(vm, "sign", call.Argument(1))
	ctx := vm.Context()
	do := func() (any, error) { return s.key.scheme.sign(s, data) }

	var signature any
	var err error
	if s.key.scheme.isSlow {
		vm.RunBlocking(func() { signature, err = runThrottled(ctx, do) })
	} else {
		vm.RunOutsideCPULimit(len(data), func() { signature, err = do() })
	}
	vm.Must(err)
	return resultValue(vm, signature)
}

// nodeVerify implements verifyData(algorithm, data, publicKey, options, signature).
func nodeVerify(vm *js.VM, call goja.FunctionCall) goja.Value {
	s := readNodeSigning(vm, "verify", call)
	data := bytesOf(vm, "verify", call.Argument(1))
	signature := bytesOf(vm, "verify", call.Argument(4))

	var valid bool
	var err error
	vm.RunOutsideCPULimit(len(data), func() { valid, err = s.key.scheme.verify(s, signature, data) })
	vm.Must(err)
	return vm.Runtime().ToValue(valid)
}

// readNodeSigning reads the algorithm, the key and the options of signData or verifyData. method names the function in
// errors. The options may select another scheme than the key's default: DER-encoded ECDSA signatures, or RSA-PSS.
func readNodeSigning(vm *js.VM, method string, call goja.FunctionCall) signing {
	signingKey, err := newAsymmetricKey(keyArg(vm, method, call.Argument(2)).material)
	vm.Must(err)

	algorithm := call.Argument(0)
	options := params{vm: vm, method: method, obj: call.Argument(3).ToObject(vm.Runtime())}
	s := signing{key: signingKey, hash: nodeHash(options, algorithm)}

	// signingKey is a new copy, so changing its scheme below affects s, but not the script's key.
	switch signingKey.scheme.jwkType {
	case "OKP": // Ed25519
		if !native.IsNullish(algorithm) {
			vm.ThrowType("%s: an Ed25519 key takes no hash: call crypto.%[1]s with the algorithm null", method)
		}
	case "EC":
		if wantsDER(options) {
			signingKey.scheme = &scheme{sign: signASN1, verify: verifyASN1}
		}
	case "RSA":
		if wantsPSS(options) {
			signingKey.scheme = schemeNamed("RSA-PSS")
			s.saltLength = nodeSalt(options)
		}
	}
	return s
}

// wantsDER reports whether the option dsaEncoding selects DER, which is the default. It throws for an unknown encoding.
func wantsDER(options params) bool {
	encoding := options.get("dsaEncoding")
	if native.IsNullish(encoding) || encoding.String() == "der" {
		return true
	}
	if encoding.String() != "ieee-p1363" {
		options.throwUnsupported("dsaEncoding", encoding.String(), []string{"der", "ieee-p1363"})
	}
	return false
}

// wantsPSS reports whether the option padding selects PSS instead of PKCS #1. It throws for any other padding.
func wantsPSS(options params) bool {
	padding := options.get("padding")
	if padding.ToInteger() == paddingPSS {
		return true
	}
	if !native.IsNullish(padding) && padding.ToInteger() != paddingPKCS1 {
		options.throwUnsupported("padding", padding.String(), []string{"RSA_PKCS1_PADDING", "RSA_PKCS1_PSS_PADDING"})
	}
	return false
}

// nodeHash returns the hash for a name of OpenSSL's, such as sha256 or RSA-SHA256.
func nodeHash(p params, algorithm goja.Value) gocrypto.Hash {
	if native.IsNullish(algorithm) {
		return gocrypto.SHA256
	}

	name := strings.TrimSuffix(strings.TrimPrefix(strings.ToUpper(algorithm.String()), "RSA-"), "WITHRSAENCRYPTION")
	for known, hash := range hashes {
		if name == known || name == strings.ReplaceAll(known, "-", "") {
			return hash
		}
	}
	p.throwUnsupported("algorithm", algorithm.String(), []string{"sha1", "sha256", "sha384", "sha512"})
	return 0
}

// nodeSalt converts the option saltLength to the SaltLength of [rsa.PSSOptions].
func nodeSalt(options params) int {
	switch length := options.get("saltLength"); {
	case native.IsNullish(length), length.ToInteger() == saltAuto:
		return rsa.PSSSaltLengthAuto
	case length.ToInteger() == rsa.PSSSaltLengthEqualsHash: // RSA_PSS_SALTLEN_DIGEST has the same value
		return rsa.PSSSaltLengthEqualsHash
	}
	return options.integerInRange("saltLength", 1, 1024)
}

func signASN1(s signing, data []byte) ([]byte, error) {
	return ecdsa.SignASN1(rand.Reader, s.key.material.(*ecdsa.PrivateKey), s.sum(data))
}

func verifyASN1(s signing, signature, data []byte) (bool, error) {
	return ecdsa.VerifyASN1(s.key.material.(*ecdsa.PublicKey), s.sum(data), signature), nil
}

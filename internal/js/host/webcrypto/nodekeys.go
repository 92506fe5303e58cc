package webcrypto

import (
	"bytes"
	gocrypto "crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// NodeKeys returns the functions behind the asymmetric keys and the signatures of node:crypto, whose KeyObject wraps a
// CryptoKey. Unlike crypto.subtle, they are synchronous, and a key is not tied to one hash or padding.
func NodeKeys() []js.Export {
	return []js.Export{
		native.Function("readKey", 3, readKey),
		native.Function("writeKey", 3, writeKey),
		native.Function("publicKey", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			k, err := newAsymmetricKey(publicPart(keyArg(vm, "createPublicKey", call.Argument(0)).material))
			vm.Must(err)
			return k.object(vm)
		}),
		native.Function("signData", 4, nodeSign),
		native.Function("verifyData", 5, nodeVerify),
	}
}

// keyEncoding is a DER structure that holds a key.
type keyEncoding struct {
	name  string // the option "type" of Node.js
	label string // the type of the PEM block
	parse func([]byte) (any, error)
}

var keyEncodings = []keyEncoding{
	{"spki", "PUBLIC KEY", x509.ParsePKIXPublicKey},
	{"pkcs8", "PRIVATE KEY", parsePKCS8},
	{"pkcs1", "RSA PRIVATE KEY", parsePKCS1},
	{"pkcs1", "RSA PUBLIC KEY", func(der []byte) (any, error) { return x509.ParsePKCS1PublicKey(der) }},
	{"sec1", "EC PRIVATE KEY", func(der []byte) (any, error) { return x509.ParseECPrivateKey(der) }},
}

// maxKeySize bounds an encoded key, in bytes, because parsing cannot be interrupted.
const maxKeySize = 1 << 20

var errKeyType = errors.New("expected a key of type RSA, P-256, P-384, P-521 or Ed25519")

// readKey implements readKey(data, format, type), which returns a CryptoKey.
func readKey(vm *js.VM, call goja.FunctionCall) goja.Value {
	material, err := readMaterial(vm, call.Argument(0), call.Argument(1).String(), call.Argument(2).String())
	var k *key
	if err == nil {
		k, err = newAsymmetricKey(material)
	}
	if err != nil {
		vm.ThrowType("cannot read the key: %v", err)
	}
	return k.object(vm)
}

// readMaterial parses a key in the format pem, der or jwk. encoding names the structure of a DER key.
func readMaterial(vm *js.VM, v goja.Value, format, encoding string) (any, error) {
	if format == "jwk" {
		return readJWK(vm, v)
	}

	switch data := bytesOf(vm, "key", v); {
	case len(data) > maxKeySize:
		return nil, fmt.Errorf("it is larger than %d bytes", maxKeySize)
	case format == "pem":
		return readPEM(data)
	case format == "der":
		return readDER(data, encoding)
	}
	return nil, fmt.Errorf("the format is %q, expected pem, der or jwk", format)
}

func readJWK(vm *js.VM, v goja.Value) (any, error) {
	switch w, err := jwkOf(vm, v); {
	case err != nil:
		return nil, err
	case w.Kty == "RSA":
		return w.rsaKey()
	case w.Kty == "EC" && curves[w.Crv] != nil:
		return w.ecKey(w.Crv)
	case w.Kty == "OKP":
		return w.ed25519Key()
	}
	return nil, errKeyType
}

// readPEM returns the first key in data, or else the key of its first certificate.
func readPEM(data []byte) (any, error) {
	var certificate *pem.Block
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		i := slices.IndexFunc(keyEncodings, func(e keyEncoding) bool { return e.label == block.Type })
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY", block.Headers["DEK-Info"] != "":
			return nil, errors.New("it is encrypted: decrypt it with openssl pkey, and store it as a secret")
		case i >= 0:
			return keyEncodings[i].parse(block.Bytes)
		case block.Type == "CERTIFICATE" && certificate == nil:
			certificate = block
		}
	}

	if certificate == nil {
		return nil, errors.New("expected a key or a certificate in PEM format, with its line breaks")
	}
	parsed, err := x509.ParseCertificate(certificate.Bytes)
	if err != nil {
		return nil, err
	}
	return parsed.PublicKey, nil
}

// readDER parses data as the structure that encoding names in keyEncodings.
func readDER(data []byte, encoding string) (material any, err error) {
	err = fmt.Errorf("the type is %s, expected spki, pkcs8, pkcs1 or sec1", encoding)
	for _, e := range keyEncodings {
		if e.name != encoding {
			continue
		}
		if material, err = e.parse(data); err == nil { // otherwise go on, because pkcs1 names two structures
			break
		}
	}
	return material, err
}

// publicPart returns the public key of a private key, and any other key unchanged.
func publicPart(material any) any {
	if private, ok := material.(gocrypto.Signer); ok {
		return private.Public()
	}
	return material
}

// newAsymmetricKey checks asymmetric key material, and returns it as a key with the default signature scheme for its
// type.
func newAsymmetricKey(material any) (*key, error) {
	k := &key{material: material}
	switch public := publicPart(material).(type) {
	case *rsa.PublicKey:
		k.scheme = schemeNamed("RSASSA-PKCS1-v1_5")
	case *ecdsa.PublicKey:
		k.scheme = schemeNamed("ECDSA")
		k.curve = public.Params().Name
		if curves[k.curve] == nil {
			return nil, errKeyType
		}
	case ed25519.PublicKey:
		k.scheme = schemeNamed("Ed25519")
	default:
		return nil, errKeyType
	}
	return k, k.checkMaterial()
}

func schemeNamed(name string) *scheme {
	return &schemes[slices.IndexFunc(schemes, func(s scheme) bool { return s.name == name })]
}

// writeKey implements writeKey(key, format, type), which returns a JSON Web Key, a PEM string or an ArrayBuffer.
func writeKey(vm *js.VM, call goja.FunctionCall) goja.Value {
	k := keyArg(vm, "export", call.Argument(0))
	format := call.Argument(1).String()

	if format == "jwk" {
		// Use a bare scheme, so that the result has no "alg".
		webKey, err := toJWK(&key{scheme: &scheme{jwkType: k.scheme.jwkType}, curve: k.curve, material: k.material})
		vm.Must(err)
		webKey.Ext = nil // Node.js omits "ext", which is Web Crypto's flag for extractable keys
		return webKey.object(vm)
	}

	if format != "pem" && format != "der" {
		vm.ThrowType("export: the format is %s, expected pem, der or jwk", format)
	}

	label, der, err := k.encode(call.Argument(2).String())
	vm.Must(err)
	if format == "der" {
		return vm.ArrayBuffer(der)
	}
	return vm.Runtime().ToValue(string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der})))
}

// encode returns k in the DER structure that encoding names in keyEncodings, and the label for a PEM block.
func (k *key) encode(encoding string) (label string, der []byte, err error) {
	if m, ok := k.material.(*rsa.PublicKey); ok && encoding == "pkcs1" {
		return "RSA PUBLIC KEY", x509.MarshalPKCS1PublicKey(m), nil
	}
	if m, ok := k.material.(*rsa.PrivateKey); ok && encoding == "pkcs1" {
		return "RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(m), nil
	}
	if m, ok := k.material.(*ecdsa.PrivateKey); ok && encoding == "sec1" {
		der, err = x509.MarshalECPrivateKey(m)
		return "EC PRIVATE KEY", der, err
	}

	// Any key can be encoded in a generic structure, which is spki for a public key and pkcs8 for a private one.
	label = "PUBLIC KEY"
	genericEncoding := "spki"
	if k.kind() == "private" {
		label = "PRIVATE KEY"
		genericEncoding = "pkcs8"
	}

	if encoding != genericEncoding {
		return "", nil, fmt.Errorf("export: the type %s does not fit this key: use %s", encoding, genericEncoding)
	}
	der, err = k.marshal(encoding)
	return label, der, err
}

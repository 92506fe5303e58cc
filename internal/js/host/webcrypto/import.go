package webcrypto

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
)

// maxModulusBits is the maximum size of an RSA key in bits. Verification time is quadratic in the key size.
const maxModulusBits = 8192

var formats = []string{"raw", "jwk", "spki", "pkcs8"}

func formatArg(vm *js.VM, what string, v goja.Value) string {
	format := v.String()
	if !slices.Contains(formats, format) {
		vm.ThrowType("%s: the format %q is unknown, expected raw, jwk, spki or pkcs8", what, format)
	}
	return format
}

// importKey implements importKey(format, data, algorithm, extractable, usages).
func importKey(vm *js.VM, args []goja.Value) job {
	formatName, data, algorithm, extractable, usages := args[0], args[1], args[2], args[3], args[4]
	format := formatArg(vm, "importKey", formatName)
	k := newKey(algorithmArg(vm, "importKey", algorithm), extractable, usages)

	material, err := k.readMaterial(vm, format, data)
	if err != nil {
		return completedJob(nil, err)
	}

	k.material = material
	if err := k.checkMaterial(); err != nil {
		return completedJob(nil, err)
	}
	return completedJob(k, k.checkUsages("importKey"))
}

// readMaterial decodes the data that a script has passed to importKey.
func (k *key) readMaterial(vm *js.VM, format string, data goja.Value) (any, error) {
	if format != "jwk" {
		return k.parse(format, bytesOf(vm, "importKey", data))
	}

	webKey, err := jwkOf(vm, data)
	if err != nil {
		return nil, err
	}
	return webKey.toKeyMaterial(k)
}

// newKey returns a key for the algorithm p, without key material.
func newKey(p params, extractable, usages goja.Value) *key {
	k := &key{scheme: p.lookUpScheme(), extractable: extractable.ToBoolean(), usages: usagesOf(p.vm, p.method, usages)}
	if k.scheme.needsHash {
		k.hash = p.hash()
	}
	if k.scheme.needsCurve {
		k.curve = p.curve()
	}
	return k
}

// parse decodes key material in one of the binary formats: raw, spki or pkcs8. A format applies only if the algorithm
// has keys of the matching type (public, private or secret), which k.scheme.usagesByKeyType shows.
func (k *key) parse(format string, data []byte) (material any, err error) {
	switch {
	case format == "spki" && k.scheme.usagesByKeyType["public"] != nil:
		material, err = x509.ParsePKIXPublicKey(data)
	case format == "pkcs8" && k.scheme.usagesByKeyType["private"] != nil:
		material, err = parsePKCS8(data)
	case format == "raw" && k.scheme.usagesByKeyType["secret"] != nil && k.scheme.usagesByKeyType["public"] == nil,
		format == "raw" && k.scheme.jwkType == "oct":
		return data, nil
	case format == "raw" && k.scheme.needsCurve:
		material, err = ecdsa.ParseUncompressedPublicKey(curves[k.curve], data)
	case format == "raw" && k.scheme.jwkType == "OKP": // Ed25519
		return ed25519.PublicKey(data), nil
	default:
		return nil, domexception.Errorf(
			"NotSupportedError", "importKey: %s keys cannot be imported as %s", k.scheme.name, format,
		)
	}

	if err != nil {
		return nil, dataError("%v", err)
	}
	return material, nil
}

func dataError(format string, args ...any) error {
	return domexception.Errorf("DataError", "importKey: "+format, args...)
}

// checkMaterial returns an error if k.material has the wrong type, size or curve for k's algorithm, or if k is
// extractable and the algorithm forbids that.
func (k *key) checkMaterial() error {
	switch m := k.material.(type) {
	case []byte:
		return k.checkSecret(len(m))
	case *rsa.PublicKey:
		return k.checkRSA(m)
	case *rsa.PrivateKey:
		return k.checkRSA(&m.PublicKey)
	case *ecdsa.PublicKey:
		return k.checkECDSA(m)
	case *ecdsa.PrivateKey:
		return k.checkECDSA(&m.PublicKey)
	case ed25519.PublicKey:
		if len(m) != ed25519.PublicKeySize {
			return dataError("an Ed25519 public key has %d bytes, not %d", ed25519.PublicKeySize, len(m))
		}
		return k.checkType("OKP")
	case ed25519.PrivateKey:
		return k.checkType("OKP")
	}
	return k.checkType("") // no algorithm uses this type of key
}

// checkType returns an error unless k's algorithm uses keys of the type jwkType.
func (k *key) checkType(jwkType string) error {
	if jwkType != k.scheme.jwkType {
		return dataError("the key is not valid for %s", k.scheme.name)
	}
	return nil
}

func (k *key) checkRSA(pub *rsa.PublicKey) error {
	if bits := pub.N.BitLen(); bits < 1024 || bits > maxModulusBits {
		return dataError("the RSA key has %d bits, expected 1024 to %d", bits, maxModulusBits)
	}
	return k.checkType("RSA")
}

func (k *key) checkECDSA(pub *ecdsa.PublicKey) error {
	if err := k.checkType("EC"); err != nil {
		return err
	}
	if pub.Curve != curves[k.curve] {
		return dataError("the key is not on the curve %s", k.curve)
	}
	return nil
}

func (k *key) checkSecret(length int) error {
	switch {
	case k.scheme.isAES() && !isAESKeySize(length):
		return dataError("%s keys have 16, 24 or 32 bytes, not %d", k.scheme.name, length)
	case length == 0 && k.scheme.name == "HMAC":
		return dataError("the key is empty")
	case k.extractable && !k.scheme.hasLength: // PBKDF2 or HKDF
		return domexception.Errorf("SyntaxError", "importKey: %s keys must not be extractable", k.scheme.name)
	}
	return nil
}

// isAESKeySize reports whether an AES key can have n bytes.
func isAESKeySize(n int) bool { return n == 16 || n == 24 || n == 32 }

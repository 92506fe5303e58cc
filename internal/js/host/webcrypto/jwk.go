package webcrypto

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// jwk is a JSON Web Key, as defined by RFC 7517 and RFC 7518.
type jwk struct {
	Kty    string   `json:"kty"`
	Crv    string   `json:"crv,omitempty"`
	Alg    string   `json:"alg,omitempty"`
	Use    string   `json:"use,omitempty"`
	KeyOps []string `json:"key_ops,omitempty"`
	Ext    *bool    `json:"ext,omitempty"`
	K      b64      `json:"k,omitempty"`
	N      b64      `json:"n,omitempty"`
	E      b64      `json:"e,omitempty"`
	D      b64      `json:"d,omitempty"`
	P      b64      `json:"p,omitempty"`
	Q      b64      `json:"q,omitempty"`
	DP     b64      `json:"dp,omitempty"`
	DQ     b64      `json:"dq,omitempty"`
	QI     b64      `json:"qi,omitempty"`
	X      b64      `json:"x,omitempty"`
	Y      b64      `json:"y,omitempty"`
}

// b64 is a byte slice that is encoded as unpadded base64url.
type b64 []byte

// MarshalText implements encoding.TextMarshaler.
func (b b64) MarshalText() ([]byte, error) {
	return base64.RawURLEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (b *b64) UnmarshalText(text []byte) (err error) {
	*b, err = base64.RawURLEncoding.AppendDecode(nil, bytes.TrimRight(text, "="))
	return err
}

// number returns b as a big-endian integer, or nil if b is nil.
func (b b64) number() *big.Int {
	if b == nil {
		return nil
	}
	return new(big.Int).SetBytes(b)
}

// jwkOf converts a JavaScript object to a jwk.
func jwkOf(vm *js.VM, v goja.Value) (*jwk, error) {
	if _, ok := v.(*goja.Object); !ok {
		vm.ThrowType("importKey: expected a JSON Web Key, an object, got %s", native.TypeName(v))
	}

	data, err := vm.Stringify(v)
	vm.Must(err)

	var w jwk
	if err := json.Unmarshal(data, &w); err != nil {
		return nil, dataError("the JSON Web Key: %v", err)
	}
	return &w, nil
}

// object converts w to a JavaScript object.
func (w *jwk) object(vm *js.VM) goja.Value {
	data, err := json.Marshal(w)
	vm.Must(err)
	return native.ParseJSON(vm, data)
}

// algOf returns the JWK alg value for k, or "" if there is none.
func algOf(k *key) string {
	switch {
	case k.scheme.algPrefix == "RS" && k.hash == "SHA-1":
		return "RS1"
	case k.scheme.name == "RSA-OAEP" && k.hash == "SHA-1":
		return "RSA-OAEP"
	case k.scheme.algPrefix != "": // such as "HS", which gives "HS256" for SHA-256
		return k.scheme.algPrefix + k.hash[len("SHA-"):]
	case k.scheme.isAES(): // such as "A256GCM"
		if m, ok := k.material.([]byte); ok {
			return "A" + big.NewInt(int64(8*len(m))).String() + strings.TrimPrefix(k.scheme.name, "AES-")
		}
	}
	return ""
}

// toKeyMaterial converts w to key material for k, the key that is being imported: a []byte for a symmetric key, or else
// a public or private key of package rsa, ecdsa or ed25519. It fails if w conflicts with k's algorithm, usages or
// extractability. The caller must still validate the result with [key.checkMaterial].
func (w *jwk) toKeyMaterial(k *key) (any, error) {
	if err := w.checkCompatible(k); err != nil {
		return nil, err
	}

	switch w.Kty {
	case "RSA":
		return w.rsaKey()
	case "EC":
		return w.ecKey(k.curve)
	case "OKP":
		return w.ed25519Key()
	}
	if w.K == nil { // a symmetric key
		return nil, dataError("the member k is missing")
	}
	return []byte(w.K), nil
}

// checkCompatible fails if w conflicts with the algorithm, extractability or usages of k.
func (w *jwk) checkCompatible(k *key) error {
	if k.scheme.jwkType == "" {
		return dataError("%s keys cannot be imported as a JSON Web Key", k.scheme.name)
	}
	if w.Kty != k.scheme.jwkType {
		return dataError("the member kty is %q, expected %q", w.Kty, k.scheme.jwkType)
	}
	if want := algOf(k); w.Alg != "" && want != "" && w.Alg != want {
		return dataError("the member alg is %q, expected %q", w.Alg, want)
	}
	if k.extractable && w.Ext != nil && !*w.Ext {
		return dataError("the member ext forbids an extractable key")
	}
	for _, usage := range k.usages {
		if w.KeyOps != nil && !slices.Contains(w.KeyOps, usage) {
			return dataError("the member key_ops does not allow %q", usage)
		}
	}
	return nil
}

// rsaKey returns the RSA key in w. It is private if w has the member d.
func (w *jwk) rsaKey() (any, error) {
	e := new(big.Int).SetBytes(w.E)
	validExponent := e.IsInt64() && 3 <= e.Int64() && e.Int64() <= 1<<31-1
	if !validExponent || len(w.N) == 0 {
		return nil, dataError("the members n and e are not a valid public key")
	}
	if len(w.N) > maxModulusBits/8 {
		return nil, dataError("the RSA key has more than %d bits", maxModulusBits)
	}

	pub := rsa.PublicKey{N: new(big.Int).SetBytes(w.N), E: int(e.Int64())}
	if w.D == nil {
		return &pub, nil
	}

	numbers := rsaNumbers{
		N:    pub.N,
		E:    pub.E,
		D:    w.D.number(),
		P:    w.P.number(),
		Q:    w.Q.number(),
		Dp:   w.DP.number(),
		Dq:   w.DQ.number(),
		Qinv: w.QI.number(),
	}
	privateKey, err := numbers.key()
	if err != nil {
		return nil, dataError("%v", err)
	}
	return privateKey, nil
}

// ecKey returns the key in w, which must be on the named curve. It is private if w has the member d.
func (w *jwk) ecKey(curve string) (any, error) {
	if w.Crv != curve {
		return nil, dataError("the member crv is %q, expected %q", w.Crv, curve)
	}

	c := curves[curve]
	coordinateSize := (c.Params().BitSize + 7) / 8
	if len(w.X) != coordinateSize || len(w.Y) != coordinateSize {
		return nil, dataError("the members x and y must have %d bytes", coordinateSize)
	}
	// The byte 4 marks an uncompressed point.
	pub, err := ecdsa.ParseUncompressedPublicKey(c, slices.Concat([]byte{4}, w.X, w.Y))
	if err != nil {
		return nil, dataError("%v", err)
	}

	if w.D == nil {
		return pub, nil
	}

	private, err := ecdsa.ParseRawPrivateKey(c, w.D)
	if err != nil {
		return nil, dataError("%v", err)
	}
	if !private.PublicKey.Equal(pub) {
		return nil, dataError("the member d does not belong to x and y")
	}
	return private, nil
}

// ed25519Key returns the Ed25519 key in w. It is private if w has the member d.
func (w *jwk) ed25519Key() (any, error) {
	if w.Crv != "Ed25519" {
		return nil, dataError("the member crv is %q, expected %q", w.Crv, "Ed25519")
	}
	if w.D == nil {
		return ed25519.PublicKey(w.X), nil
	}
	if len(w.D) != ed25519.SeedSize {
		return nil, dataError("the member d must have %d bytes", ed25519.SeedSize)
	}

	private := ed25519.NewKeyFromSeed(w.D)
	if !bytes.Equal(private.Public().(ed25519.PublicKey), w.X) {
		return nil, dataError("the member d does not belong to x")
	}
	return private, nil
}

// toJWK converts k to a JSON Web Key.
func toJWK(k *key) (*jwk, error) {
	w := &jwk{Kty: k.scheme.jwkType, Crv: k.curve, Alg: algOf(k), KeyOps: k.usages, Ext: &k.extractable}
	switch m := k.material.(type) {
	case []byte:
		w.K = m
	case *rsa.PublicKey:
		w.N = m.N.Bytes()
		w.E = big.NewInt(int64(m.E)).Bytes()
	case *rsa.PrivateKey:
		w.N = m.N.Bytes()
		w.E = big.NewInt(int64(m.E)).Bytes()
		w.D = m.D.Bytes()
		w.P = m.Primes[0].Bytes()
		w.Q = m.Primes[1].Bytes()
		w.DP = m.Precomputed.Dp.Bytes()
		w.DQ = m.Precomputed.Dq.Bytes()
		w.QI = m.Precomputed.Qinv.Bytes()
	case *ecdsa.PublicKey:
		return w, w.setPoint(m)
	case *ecdsa.PrivateKey:
		d, err := m.Bytes()
		if err != nil {
			return nil, err
		}
		w.D = d
		return w, w.setPoint(&m.PublicKey)
	case ed25519.PublicKey:
		w.Crv = "Ed25519"
		w.X = b64(m)
	case ed25519.PrivateKey:
		w.Crv = "Ed25519"
		w.X = b64(m.Public().(ed25519.PublicKey))
		w.D = m.Seed()
	}
	return w, nil
}

// setPoint sets w.X and w.Y to the coordinates of pub.
func (w *jwk) setPoint(pub *ecdsa.PublicKey) error {
	p, err := pub.Bytes()
	if err != nil {
		return err
	}

	// An uncompressed point is a marker byte and two coordinates of equal size.
	n := len(p) / 2
	w.X = p[1 : 1+n]
	w.Y = p[1+n:]
	return nil
}

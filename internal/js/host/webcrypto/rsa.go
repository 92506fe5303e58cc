package webcrypto

import (
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
)

// rsaNumbers holds the integers of an RSA private key. Its fields are in the order of the ASN.1 structure RSAPrivateKey
// of PKCS #1. Keys with more than two primes are not supported.
type rsaNumbers struct {
	Version int
	N       *big.Int
	E       int
	D, P, Q *big.Int
	// [rsaNumbers.key] requires Dp, Dq and Qinv, because Go is slow to compute them if they are missing.
	Dp   *big.Int `asn1:"optional"`
	Dq   *big.Int `asn1:"optional"`
	Qinv *big.Int `asn1:"optional"`
}

// rsaEncryption is the OID of RSA keys in PKCS #8.
const rsaEncryption = "1.2.840.113549.1.1.1"

// parsePKCS8 is like x509.ParsePKCS8PrivateKey, but parses RSA keys itself, so that their size is checked before the
// expensive validation.
func parsePKCS8(data []byte) (any, error) {
	var info struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}
	if _, err := asn1.Unmarshal(data, &info); err != nil || info.Algorithm.Algorithm.String() != rsaEncryption {
		return x509.ParsePKCS8PrivateKey(data)
	}
	return parsePKCS1(info.Key)
}

// parsePKCS1 is like x509.ParsePKCS1PrivateKey, but checks the key's size first.
func parsePKCS1(data []byte) (any, error) {
	var numbers rsaNumbers
	if _, err := asn1.Unmarshal(data, &numbers); err != nil {
		return nil, err
	}
	return numbers.key()
}

// key builds the private key. Validation takes time cubic in the size of the numbers and cannot be interrupted, so
// their size is checked first.
func (r *rsaNumbers) key() (*rsa.PrivateKey, error) {
	if r.N.BitLen() > maxModulusBits {
		return nil, fmt.Errorf("the RSA key has more than %d bits", maxModulusBits)
	}
	for _, n := range []*big.Int{r.D, r.P, r.Q, r.Dp, r.Dq, r.Qinv} {
		if n == nil {
			return nil, errors.New("a private RSA key needs d, p, q, dp, dq and qi")
		}
		if n.Sign() <= 0 || n.Cmp(r.N) >= 0 {
			return nil, errors.New("a private RSA key has a number that is not between 0 and n")
		}
	}

	key := &rsa.PrivateKey{N: r.N, E: r.E, D: r.D, Primes: []*big.Int{r.P, r.Q}}
	key.Precomputed.Dp = r.Dp
	key.Precomputed.Dq = r.Dq
	key.Precomputed.Qinv = r.Qinv
	key.Precompute()
	return key, key.Validate()
}

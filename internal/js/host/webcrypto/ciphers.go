package webcrypto

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math/big"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// transform encrypts or decrypts data. It does not use the VM.
type transform func(data []byte) ([]byte, error)

// encryption returns the transform that encrypts with k and the parameters p.
func encryption(p params, k *key) transform {
	switch k.scheme.name {
	case "AES-GCM":
		aead, iv, additional := newGCM(p, k)
		return func(data []byte) ([]byte, error) { return aead.Seal(nil, iv, data, additional), nil }
	case "AES-CBC":
		c := newAESCipher(p, k)
		iv := p.blockSizedBytes("iv")
		return func(data []byte) ([]byte, error) { return encryptCBC(c, iv, data), nil }
	case "AES-CTR":
		return ctr(p, k)
	case "AES-KW":
		c := newAESCipher(p, k)
		return func(data []byte) ([]byte, error) { return wrapAES(c, data) }
	case "RSA-OAEP":
		public, _ := k.material.(*rsa.PublicKey)
		hash := hashes[k.hash]
		label := p.optionalBytes("label")
		return func(data []byte) ([]byte, error) {
			return rsa.EncryptOAEP(hash.New(), rand.Reader, public, data, label)
		}
	}

	domexception.Throw(p.vm, "NotSupportedError", "%s: %s does not encrypt", p.method, k.scheme.name)
	return nil
}

// decryption returns the transform that decrypts with k and the parameters p.
func decryption(p params, k *key) transform {
	switch k.scheme.name {
	case "AES-GCM":
		aead, iv, additional := newGCM(p, k)
		return func(data []byte) ([]byte, error) { return aead.Open([]byte{}, iv, data, additional) }
	case "AES-CBC":
		c := newAESCipher(p, k)
		iv := p.blockSizedBytes("iv")
		return func(data []byte) ([]byte, error) { return decryptCBC(c, iv, data) }
	case "AES-CTR":
		return ctr(p, k)
	case "AES-KW":
		c := newAESCipher(p, k)
		return func(data []byte) ([]byte, error) { return unwrapAES(c, data) }
	case "RSA-OAEP":
		private, _ := k.material.(*rsa.PrivateKey)
		hash := hashes[k.hash]
		label := p.optionalBytes("label")
		return func(data []byte) ([]byte, error) { return rsa.DecryptOAEP(hash.New(), nil, private, data, label) }
	}

	domexception.Throw(p.vm, "NotSupportedError", "%s: %s does not decrypt", p.method, k.scheme.name)
	return nil
}

// encryptCBC pads a copy of data as in PKCS #7, and encrypts it.
func encryptCBC(c cipher.Block, iv, data []byte) []byte {
	padding := aes.BlockSize - len(data)%aes.BlockSize
	out := append(bytes.Clone(data), bytes.Repeat([]byte{byte(padding)}, padding)...)
	cipher.NewCBCEncrypter(c, iv).CryptBlocks(out, out)
	return out
}

// decryptCBC reverses [encryptCBC].
func decryptCBC(c cipher.Block, iv, data []byte) ([]byte, error) {
	if len(data) == 0 || len(data)%aes.BlockSize != 0 {
		return nil, errors.New("no whole blocks")
	}

	out := bytes.Clone(data)
	cipher.NewCBCDecrypter(c, iv).CryptBlocks(out, out)
	padding := int(out[len(out)-1]) // each byte of the padding is its length
	if padding == 0 || padding > aes.BlockSize || !bytes.HasSuffix(out, bytes.Repeat([]byte{byte(padding)}, padding)) {
		return nil, errors.New("wrong padding")
	}
	return out[:len(out)-padding], nil
}

// blockSizedBytes returns the named algorithm parameter, which must be exactly one AES block long.
func (p params) blockSizedBytes(name string) []byte {
	b := p.bytes(name)
	if len(b) != aes.BlockSize {
		domexception.Throw(
			p.vm, "OperationError", "%s: %s has %d bytes, expected %d", p.method, name, len(b), aes.BlockSize,
		)
	}
	return b
}

// optionalBytes is like [params.bytes], but returns nil if the parameter is missing.
func (p params) optionalBytes(name string) []byte {
	if goja.IsUndefined(p.get(name)) {
		return nil
	}
	return p.bytes(name)
}

func newAESCipher(p params, k *key) cipher.Block {
	secret, _ := k.material.([]byte)
	c, err := aes.NewCipher(secret)
	p.vm.Must(err)
	return c
}

// ctr returns the AES-CTR transform, which both encrypts and decrypts. In Web Crypto, only the low "length" bits of the
// counter block are incremented, whereas Go increments the whole block. The transform therefore fails if those bits
// would overflow.
func ctr(p params, k *key) transform {
	c := newAESCipher(p, k)
	counter := p.blockSizedBytes("counter")
	counterBits := p.integerInRange("length", 1, 8*aes.BlockSize)
	limit := new(big.Int).Lsh(big.NewInt(1), uint(counterBits))
	blocksLeft := new(big.Int).Sub(limit, new(big.Int).Mod(new(big.Int).SetBytes(counter), limit))

	return func(data []byte) ([]byte, error) {
		blocks := (len(data) + aes.BlockSize - 1) / aes.BlockSize
		if counterBits < 8*aes.BlockSize && blocksLeft.Cmp(big.NewInt(int64(blocks))) < 0 {
			return nil, errors.New("the counter overflows its length")
		}
		out := make([]byte, len(data))
		cipher.NewCTR(c, counter).XORKeyStream(out, data)
		return out, nil
	}
}

// encrypt implements encrypt(algorithm, key, data).
func encrypt(vm *js.VM, args []goja.Value) job {
	p := algorithmArg(vm, "encrypt", args[0])
	k := usableKeyArg(p, args[1])
	encryptData := encryption(p, k)
	data := bytesOf(vm, "encrypt", args[2])
	return job{size: len(data), do: func() (any, error) {
		ciphertext, err := encryptData(data)
		if err != nil {
			return nil, domexception.Errorf("OperationError", "encrypt: %v", err)
		}
		return ciphertext, nil
	}}
}

// decrypt implements decrypt(algorithm, key, data).
func decrypt(vm *js.VM, args []goja.Value) job {
	p := algorithmArg(vm, "decrypt", args[0])
	k := usableKeyArg(p, args[1])
	decryptData := decryption(p, k)
	data := bytesOf(vm, "decrypt", args[2])
	return job{runsInBackground: k.scheme.isSlow, size: len(data), do: func() (any, error) {
		plain, err := decryptData(data)
		if err != nil { // hide the cause, which could give an attacker a padding oracle
			return nil, domexception.Errorf(
				"OperationError", "decrypt: the data was not encrypted with this key%s, or has changed",
				k.scheme.paramsHint,
			)
		}
		return plain, nil
	}}
}

// wrapKey implements wrapKey(format, key, wrappingKey, algorithm).
func wrapKey(vm *js.VM, args []goja.Value) job {
	p := algorithmArg(vm, "wrapKey", args[3])
	wrappingKey := usableKeyArg(p, args[2])
	exportJob := exportKey(vm, args[:2])
	encryptData := encryption(p, wrappingKey)
	return job{do: func() (any, error) {
		v, err := exportJob.do()
		if err != nil {
			return nil, err
		}

		data, ok := v.([]byte)
		if !ok { // a JSON Web Key
			if data, err = json.Marshal(v); err != nil {
				return nil, err
			}
		}

		wrapped, err := encryptData(data)
		if err != nil {
			return nil, domexception.Errorf("OperationError", "wrapKey: %v", err)
		}
		return wrapped, nil
	}}
}

// unwrapKey implements unwrapKey(format, data, unwrappingKey, algorithm, keyAlgorithm, extractable, usages).
func unwrapKey(vm *js.VM, args []goja.Value) job {
	format := formatArg(vm, "unwrapKey", args[0])
	data := bytesOf(vm, "unwrapKey", args[1])
	p := algorithmArg(vm, "unwrapKey", args[3])
	unwrappingKey := usableKeyArg(p, args[2])
	decryptData := decryption(p, unwrappingKey)
	importArgs := []goja.Value{args[0], nil, args[4], args[5], args[6]} // importArgs[1], the key's data, is set below
	return job{runsInBackground: unwrappingKey.scheme.isSlow, size: len(data), do: func() (any, error) {
		plain, err := decryptData(data)
		if err != nil {
			return nil, domexception.Errorf(
				"OperationError", "unwrapKey: the key was not wrapped with this one, or has changed",
			)
		}
		// Importing needs the VM, so it is a second job.
		return func() job {
			importArgs[1] = vm.ArrayBuffer(plain)
			if format == "jwk" {
				importArgs[1] = native.ParseJSON(vm, plain)
			}
			return importKey(vm, importArgs)
		}, nil
	}}
}

// wrapStart is the default initial value of the AES key wrap (RFC 3394). unwrapAES checks it to detect a wrong key or
// modified data.
const wrapStart = "\xa6\xa6\xa6\xa6\xa6\xa6\xa6\xa6"

// wrapAES implements the AES key wrap of RFC 3394.
func wrapAES(c cipher.Block, data []byte) ([]byte, error) {
	if len(data) < 16 || len(data)%8 != 0 {
		return nil, errors.New("AES-KW wraps keys of 16, 24, 32 and so on bytes")
	}

	// out[:8] is the integrity check value, and the n parts of 8 bytes follow. Each part is encrypted six times.
	out := append([]byte(wrapStart), data...)
	block := make([]byte, aes.BlockSize)
	n := len(data) / 8
	for step := range 6 * n {
		part := out[8*(step%n+1):][:8]
		copy(block, out[:8])
		copy(block[8:], part)
		c.Encrypt(block, block)
		binary.BigEndian.PutUint64(out, binary.BigEndian.Uint64(block)^uint64(step+1))
		copy(part, block[8:])
	}
	return out, nil
}

// unwrapAES reverses the steps of wrapAES, from the last to the first.
func unwrapAES(c cipher.Block, data []byte) ([]byte, error) {
	if len(data) < 24 || len(data)%8 != 0 {
		return nil, errors.New("no wrapped key")
	}

	out := bytes.Clone(data)
	block := make([]byte, aes.BlockSize)
	n := len(data)/8 - 1
	for step := 6*n - 1; step >= 0; step-- {
		part := out[8*(step%n+1):][:8]
		binary.BigEndian.PutUint64(block, binary.BigEndian.Uint64(out)^uint64(step+1))
		copy(block[8:], part)
		c.Decrypt(block, block)
		copy(out, block[:8])
		copy(part, block[8:])
	}

	if string(out[:8]) != wrapStart {
		return nil, errors.New("another key")
	}
	return out[8:], nil
}

package host_test

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
)

func TestNodeScrypt(t *testing.T) {
	nodeHost(`import { scrypt, scryptSync } from "node:crypto";`).Run(t, map[string]hosttest.Case{
		// The first three are the vectors of RFC 7914, cut to 8 bytes.
		"sync": {Code: `return scryptSync("", "", 8, { N: 16, r: 1 }).toString("hex")`, Want: `"77d6576238657b20"`},
		"aliases": {
			Code: `return new Promise((done) => scrypt(Buffer.from("password"), "NaCl", 8, { cost: 1024, blockSize: 8, parallelization: 16 }, (e, key) => done([e, key.toString("hex")])))`,
			Want: `[null,"fdbabe1c9d347200"]`,
		},
		"defaults": {
			Code: `return new Promise((done) => scrypt("pleaseletmein", "SodiumChloride", 8, (e, key) => done(key.toString("hex"))))`,
			Want: `"7023bdcb3afd7348"`,
		},
		"copies": {
			Code: `const salt = Buffer.from("a"), key = new Promise((done) => scrypt("", salt, 8, { N: 2 }, (e, key) => done(key))); salt[0] = 0; return (await key).equals(scryptSync("", "a", 8, { N: 2 }))`,
			Want: `true`,
		},
		"empty":    {Code: `return scryptSync("a", "b", 0).length`, Want: `0`},
		"callback": {Code: `scrypt("a", "b", 8)`, Err: `TypeError: scrypt: the last argument must be a callback`},
		"password": {
			Code: `scryptSync(1, "b", 8)`, Err: `TypeError: scrypt: password must be a string or bytes, got number`,
		},
		"keylen": {
			Code: `scryptSync("a", "b", 1e9)`,
			Err:  `RangeError: scrypt: keylen must be an integer from 0 to 4096, got 1000000000`,
		},
		"salt": {
			Code: `scryptSync("a", "b".repeat(16385), 8)`,
			Err:  `RangeError: scrypt: salt must have at most 16384 bytes, got 16385`,
		},
		"N": {
			Code: `scrypt("a", "b", 8, { N: 3 }, () => {})`,
			Err:  `RangeError: scrypt: N must be a power of two above 1, got 3`,
		},
		"twice": {
			Code: `scryptSync("a", "b", 8, { N: 2, cost: 2 })`,
			Err:  `TypeError: scrypt: N and cost are the same option: set only one`,
		},
		"blocks": {
			Code: `scryptSync("a", "b", 8, { N: 2, r: 64, p: 64 })`,
			Err:  `RangeError: scrypt: r * p must be at most 1024, got 4096`,
		},
		"cost": {
			Code: `scryptSync("a", "b", 8, { N: 2 ** 18, maxmem: 2 ** 40 })`,
			Err:  `RangeError: scrypt: N * r * p must be at most 1048576, got 2097152`,
		},
		"maxmem": {
			Code: `scryptSync("a", "b", 8, { N: 2 ** 15 })`,
			Err:  `RangeError: scrypt: these parameters need 33557504 bytes, but maxmem is 33554432: raise maxmem`,
		},
	})
}

func TestSubtleTimingSafeEqual(t *testing.T) {
	nodeHost(`const equal = (a, b) => crypto.subtle.timingSafeEqual(a, b);`).Run(t, map[string]hosttest.Case{
		"results": {
			Code: `return [equal(Buffer.from("xab").subarray(1), new Uint8Array([97, 98]).buffer), equal(Buffer.from("ab"), Buffer.from("ac"))]`,
			Want: `[true,false]`,
		},
		"lengths": {
			Code: `equal(Buffer.from("a"), Buffer.from("ab"))`,
			Err:  `TypeError: timingSafeEqual: both buffers must have the same byte length: compare their digests instead`,
		},
		"missing": {Code: `try { equal() } catch (e) { return e.name }`, Want: `"TypeError"`},
	})
}

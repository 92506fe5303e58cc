package js

import "testing"

// TestBigInt has what Node.js says.
func TestBigInt(t *testing.T) {
	evalAll(t, map[string][2]string{
		"literals": {
			`return [1n + 2n, 0xffn, 0b11n, 1_000n, -5n / 2n, -5n % 2n, typeof 1n, 2n > 1, 1n == 1, 1n === 1, 0n ? 1 : 2, -(-3n), ~5n, 6n & 3n, 6n | 3n, 6n ^ 3n].join()`,
			"3,255,3,1000,-2,-1,bigint,true,true,false,2,3,-6,2,7,5",
		},
		"powers": {
			`let x = 3n; x **= 4n; const o = { n: 2n }; o.n **= 10n; return [x, o.n, 2n ** 64n, (-1n) ** 1000000000001n, 0n ** 0n, 0n ** 99999999999n, 1n ** 99999999999n, 2 ** 10, 2 ** -1, (-8) ** (1 / 3), 2 ** 0.5, (-3n) ** 3n, (-1n) ** 0n, Object(2n) ** 3n].join()`,
			"81,1024,18446744073709551616,-1,1,0,1,1024,0.5,NaN,1.4142135623730951,-27,1,8",
		},
		"shifts": {
			`let x = 1n; x <<= 70n; const o = { n: 5 }; o.n <<= 2; let s = 3; return [x, x >> 68n, 8n >> -1n, 1n << 0n, -5n >> 1n, 1 << s, 256 >> s, o.n, 1n << Object(4n), 5n >> 100n].join()`,
			"1180591620717411303424,4,16,1,-3,8,32,20,16,0",
		},
		"BigInt": {
			`return [BigInt(10), BigInt("  -12 "), BigInt("0xfF"), BigInt("0b101"), BigInt("0o17"), BigInt(""), BigInt(true), BigInt("0123"), BigInt("9007199254740993"), BigInt(Number.MIN_SAFE_INTEGER), BigInt("-9223372036854775808"), BigInt("012345678901234567890123"), BigInt({ valueOf: () => "7" }), BigInt(Object(8n)), BigInt(1e21)].join()`,
			"10,-12,255,5,15,0,1,123,9007199254740993,-9007199254740991,-9223372036854775808,12345678901234567890123,7,8,1000000000000000000000",
		},
		"errors of BigInt": {
			`const e = f => { try { return String(f()) } catch (x) { return x.name } };return ["1.5", "abc", "1n", "--1", "0x", "-0x1", "1_0", 1.5, NaN, Infinity, null, undefined, Symbol()].map(v => e(() => BigInt(v))).join() + e(() => new BigInt(1))`,
			"SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxError,RangeError,RangeError,RangeError,TypeError,TypeError,TypeErrorTypeError",
		},
		"mixed": {
			`const e = f => { try { return String(f()) } catch (x) { return x.name } };return [() => 1n + 1, () => 1n * 1, () => 1n ** 1, () => 1 ** 1n, () => 1n << 1, () => +1n, () => 1n >>> 0n, () => 2n ** -1n, () => 1n / 0n, () => Math.max(1n), () => 1n + "", () => Number(5n), () => parseInt("5n"), () => JSON.stringify(1n), () => JSON.stringify({ a: [1n] }), () => isNaN(1n)].map(e).join()`,
			"TypeError,TypeError,TypeError,TypeError,TypeError,TypeError,TypeError,RangeError,RangeError,TypeError,1,5,5,TypeError,TypeError,TypeError",
		},
		"asUintN, asIntN": {
			`const e = f => { try { return String(f()) } catch (x) { return x.name } };return [BigInt.asUintN(8, 257n), BigInt.asUintN(64, -1n), BigInt.asIntN(8, 128n), BigInt.asIntN(8, 127n), BigInt.asIntN(8, -128n), BigInt.asIntN(8, -129n), BigInt.asIntN(64, 1n << 63n), BigInt.asUintN(0, 5n), BigInt.asIntN(0, 5n), BigInt.asIntN(1, 1n), BigInt.asUintN(2 ** 53 - 1, 5n), BigInt.asIntN(2 ** 53 - 1, -5n), BigInt.asUintN(8, "257"), BigInt.asUintN(8, true), e(() => BigInt.asUintN(8, 1)), e(() => BigInt.asUintN(-1, 1n)), e(() => BigInt.asUintN(2 ** 53, 1n)), e(() => BigInt.asUintN(8))].join()`,
			"1,18446744073709551615,-128,127,-128,127,-9223372036854775808,0,0,-1,5,-5,1,1,TypeError,RangeError,RangeError,TypeError",
		},
		"as text": {
			"return [(255n).toString(16), String(-12n), `${2n ** 70n}`, \"\" + 5n, (5n).toString(), 10n + \"x\", Object.prototype.toString.call(1n)].join()",
			"ff,-12,1180591620717411303424,5,5,10x,[object BigInt]",
		},
		"JSON": {
			`BigInt.prototype.toJSON = function () { return this.toString() + "!" }; return JSON.stringify({ a: 1n, b: [2n] }) + JSON.stringify({ a: 1n }, (k, v) => typeof v === "bigint" ? Number(v) : v)`,
			"{\"a\":\"1!\",\"b\":[\"2!\"]}{\"a\":\"1!\"}",
		},
		"keys and maps": {
			`const o = { [1n]: "a" }; return [o[1], o["1"], new Map([[1n, 2]]).get(1n), new Set([1n, 1n]).size, [3n, 1n, 2n].sort().join(""), [1n].includes(1n), [1n].indexOf(1n), Object.is(0n, -0n)].join()`,
			"a,a,2,1,123,true,0,true",
		},
		"typed arrays": {
			`const a = new BigInt64Array(2); a[0] = -1n; const v = new DataView(a.buffer); return [a[0], new BigUint64Array(a.buffer)[0], v.getBigInt64(0), v.getBigUint64(0, true), a.length, BigInt64Array.BYTES_PER_ELEMENT, (() => { try { a[0] = 1 } catch (e) { return e.name } })()].join()`,
			"-1,18446744073709551615,-1,18446744073709551615,2,8,TypeError",
		},
		"is a function": {
			`return [typeof BigInt, BigInt.name, BigInt.length, (1n).constructor === BigInt, "BigInt" in globalThis, Object(1n) instanceof BigInt].join()`,
			"function,BigInt,1,true,true,true",
		},
	})
}

package host_test

import (
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/buffer"
	"github.com/dgate-io/caddy-dgate/internal/js/host/crypto"
	"github.com/dgate-io/caddy-dgate/internal/js/host/encoding"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/node"
	"github.com/dgate-io/caddy-dgate/internal/js/host/webcrypto"
)

func nodeHost(prelude string) hosttest.Host {
	return hosttest.Host{
		Modules: node.Modules(crypto.Module().Exports, webcrypto.Globals()[0]),
		Globals: slices.Concat([]js.Global{buffer.Global()}, encoding.Globals(), webcrypto.Globals()),
		Prelude: prelude,
	}
}

// The results in this file are those of Node.js 26. The messages of errors may differ.
func TestNodePath(t *testing.T) {
	nodeHost(`import path, { join } from "node:path";`).Run(t, map[string]hosttest.Case{
		"join": {
			Code: `return [join("/a", "..", "..", "b/"), join("a", "../../c"), join(""), join("a//b", "./c")]`,
			Want: `["/b/","../c",".","a/b/c"]`,
		},
		"normalize": {
			Code: `return ["/", "./", "a/..", "../a/./b/..", "//x"].map(path.normalize)`,
			Want: `["/","./",".","../a","/x"]`,
		},
		"dots": {
			Code: `return ["/..data/x", "/../...", "/../../a"].map(path.normalize)`, Want: `["/..data/x","/...","/a"]`,
		},
		"resolve": {
			Code: `return [path.resolve("/a/b", "../c"), path.resolve("/a", "/b", "c"), path.relative("/a/b/c", "/a/d")]`,
			Want: `["/a/c","/b/c","../../d"]`,
		},
		"parts": {
			Code: `return [path.dirname("/a/b/"), path.dirname("a"), path.dirname("/a"), path.basename("/a/b.ts", ".ts"), path.extname("a.b.ts"), path.extname(".env"), path.extname("a.")]`,
			Want: `["/a",".","/","b",".ts","","."]`,
		},
		"parse": {
			Code: `return [path.parse("/x/a.ts"), path.format({ dir: "/x", name: "a", ext: ".ts" })]`,
			Want: `[{"root":"/","dir":"/x","base":"a.ts","ext":".ts","name":"a"},"/x/a.ts"]`,
		},
		"no text": {Code: `path.join("a", 1)`, Err: `TypeError: path: expected a string, got number`},
	})
}

func TestNodeEvents(t *testing.T) {
	nodeHost(`import EventEmitter, { once } from "events";`).Run(t, map[string]hosttest.Case{
		"listeners": {
			Code: `const e = new EventEmitter(), log = []; e.on("a", (x) => log.push(x)); e.once("a", (x) => log.push(-x)); e.prependListener("a", () => log.push("first"));
			return [e.emit("a", 1), e.emit("a", 2), e.emit("b"), log, e.listenerCount("a"), e.eventNames()]`,
			Want: `[true,true,false,["first",1,-1,"first",2],2,["a"]]`,
		},
		"removed": {
			Code: `const e = new EventEmitter(), f = () => { throw 1 }; e.once("a", f); e.on("b", f); e.off("a", f).removeAllListeners("b"); return [e.emit("a"), e.emit("b")]`,
			Want: `[false,false]`,
		},
		"error": {Code: `new EventEmitter().emit("error", new Error("oh"))`, Err: `Error: oh`},
		"inherited": {
			Code: `class A extends EventEmitter { #x = 1; x() { return this.#x } } function B() { EventEmitter.call(this) } Object.setPrototypeOf(B.prototype, EventEmitter.prototype); const b = new B(); let n = 0; b.on("x", () => n++); b.emit("x"); return [new A().x(), n, new A() instanceof EventEmitter]`,
			Want: `[1,1,true]`,
		},
		"once": {
			Code: `const e = new EventEmitter(); queueMicrotask(() => e.emit("a", 1, 2)); return once(e, "a")`,
			Want: `[1,2]`,
		},
		"a target": {
			Code: `return once({ addEventListener: (name, f) => f(name), removeEventListener() {} }, "a")`,
			Want: `["a"]`,
		},
		"aborted": {
			Code: `const e = new EventEmitter(), signal = { aborted: false, addEventListener: (_, f) => setTimeout(f), removeEventListener() {} }; return once(e, "a", { signal }).catch((x) => [x.name, e.eventNames()])`,
			Want: `["AbortError",[]]`,
		},
		"required": {
			Code: `const E = require("events"); return [E === EventEmitter, typeof new E().on, E.EventEmitter === E]`,
			Want: `[true,"function",true]`,
		},
		"no listener": {
			Code: `new EventEmitter().on("a")`,
			Err:  `TypeError: events: expected a function as listener, got undefined`,
		},
		//nolint:dupword // it emits twice
		"removed late": {
			Code: `const e = new EventEmitter(), log = []; const b = () => log.push("b"); e.on("a", () => e.off("a", b)); e.on("a", b); e.emit("a"); e.emit("a"); return log`,
			Want: `["b"]`,
		},
	})
}

func TestNodeAssert(t *testing.T) {
	nodeHost(
		`import assert, { AssertionError } from "node:assert"; const fails = (fn) => { try { fn() } catch (e) { return [e instanceof AssertionError, e.message] } };`,
	).Run(t, map[string]hosttest.Case{
		"fine": {
			Code: `assert(1); assert.equal(1, "1"); assert.deepEqual({ a: [1, new Map([[1, { b: 2 }]])] }, { a: [1, new Map([[1, { b: 2 }]])] }); assert.deepStrictEqual([new Date(1), /a/g, new Set([1])], [new Date(1), /a/g, new Set([1])]);
			assert.throws(() => { throw new TypeError("oh") }, /oh/); assert.throws(() => { throw new TypeError("oh") }, TypeError); await assert.rejects(Promise.reject(new Error("x")), { message: "x" }); return "ok"`,
			Want: `"ok"`,
		},
		"wrong": {
			Code: `return [fails(() => assert(0, "no")), fails(() => assert.strictEqual(1, "1"))[0], fails(() => assert.deepStrictEqual({ a: 1 }, { a: 1, b: 2 }))[0], fails(() => assert.deepStrictEqual([1], { 0: 1 }))[0], fails(() => assert.throws(() => {}))]`,
			Want: `[[true,"no"],true,true,true,[true,"Missing expected exception."]]`,
		},
		"mismatches": {
			Code: `const oh = () => { throw new Error("oh") }, one = { a: 1 }, two = { a: 2 };
			assert.throws(oh, new Error("oh")); assert.deepStrictEqual(new Map([[{}, 1], [{}, 2]]), new Map([[{}, 2], [{}, 1]]));
			return [["throws", oh, new Error("no")], ["throws", oh, /^no/], ["match", undefined, /n/], ["deepEqual", [1], "1"],
				["deepEqual", new Set([one, { a: 1 }]), new Set([one, two])], ["deepEqual", new Set([[one], [{ a: 2 }]]), new Set([[two], [two]])],
			].map(([name, a, b]) => fails(() => assert[name](a, b))?.[0])`,
			Want: `[true,true,true,true,true,true]`,
		},
		"length": {
			Code: `assert.deepStrictEqual({ length: { cm: 1 } }, { length: { cm: 1 } }); return fails(() => assert.deepEqual([], Array(1)))[0]`,
			Want: `true`,
		},
		"circles": {Code: `const a = {}, b = {}; a.x = a; b.x = b; assert.deepEqual(a, b); return 1`, Want: `1`},
	})
}

func TestNodeQuerystring(t *testing.T) {
	nodeHost(`import querystring from "querystring";`).Run(t, map[string]hosttest.Case{
		"parse": {
			Code: `return querystring.parse("a=1&a=2&b=x+y&c&d=%E9&e=%C3%A9=")`,
			Want: `{"a":["1","2"],"b":"x y","c":"","d":"�","e":"é="}`,
		},
		"defaults": {
			Code: `return [querystring.stringify({ a: 1, b: NaN }, null, null), querystring.parse("a=1&b=2", null, null)]`,
			Want: `["a=1&b=",{"a":"1","b":"2"}]`,
		},
		"stringify": {
			Code: `return querystring.stringify({ a: ["1", 2], b: "x y", c: null, d: true })`,
			Want: `"a=1&a=2&b=x%20y&c=&d=true"`,
		},
	})
}

func TestNodeStringDecoder(t *testing.T) {
	nodeHost(`import { StringDecoder } from "string_decoder";`).Run(t, map[string]hosttest.Case{
		"in pieces": {
			Code: `const d = new StringDecoder(), b = new StringDecoder("base64"); const e = Buffer.from("é€"); return [d.write(e.subarray(0, 1)), d.write(e.subarray(1, 3)), d.end(e.subarray(3)), b.write(Buffer.from("ab")), b.end(Buffer.from("cd"))]`,
			Want: `["","é","€","","YWJjZA=="]`,
		},
		"unknown": {Code: `new StringDecoder("x")`, Err: `TypeError: Unknown encoding: x`},
	})
}

func TestNodeCrypto(t *testing.T) {
	nodeHost(
		`import crypto, { createHash, createHmac, randomBytes, timingSafeEqual, webcrypto, subtle } from "node:crypto";`,
	).Run(t, map[string]hosttest.Case{
		"hashes": {
			Code: `return [createHash("sha1").update("a").update("62", "hex").digest("hex"), Buffer.isBuffer(createHash("md5").digest()), createHmac("sha256", crypto.createSecretKey("k", "utf8")).update("x").digest("base64url")]`,
			Want: `["da23614e02469a0d7c7bd1bdab5c9c474b1904dc",true,"w47ciBXISJ9kc4l49EAI-FljRVRfC6po72_PXFPlcYk"]`,
		},
		"random": {
			Code: `return [randomBytes(4).length, randomBytes(0).length, webcrypto.getRandomValues(new Uint8Array(2)).length, typeof subtle.digest, subtle === webcrypto.subtle]`,
			Want: `[4,0,2,"function",true]`,
		},
		"same":        {Code: `return timingSafeEqual(Buffer.from("a"), Buffer.from("a"))`, Want: `true`},
		"no encoding": {Code: `return Buffer.isBuffer(crypto.createHash("md5").digest(null))`, Want: `true`},
		"callback":    {Code: `return new Promise((done) => crypto.randomInt(1, 2, (_, n) => done(n)))`, Want: `1`},
		"other length": {
			Code: `timingSafeEqual(Buffer.from("a"), Buffer.from("ab"))`,
			Err:  `RangeError: Input buffers must have the same byte length`,
		},
		"other keys": {
			Code: `crypto.createPublicKey("x")`,
			Err:  `TypeError: cannot read the key: expected a key or a certificate in PEM format, with its line breaks`,
		},
	})
}

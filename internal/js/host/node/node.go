// Package node implements the I/O-free Node.js modules that npm packages commonly import: path, events, assert,
// querystring, string_decoder, crypto and stream/web. They are written in JavaScript and loaded on first use. See also
// packages nodeutil and buffer.
package node

import (
	"embed"
	"path"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/nodeutil"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
	"github.com/dgate-io/caddy-dgate/internal/js/host/webcrypto"
)

//go:embed *.js
var files embed.FS

// module describes a module that is written in JavaScript. Its source is a function that receives the dependencies
// listed in the needs field.
type module struct {
	name    string
	exports []string
	needs   []js.Export
}

// Modules returns this package's Node.js modules. Node's "crypto" is built on the exports of "dgate/crypto" and on the
// Web Crypto global.
func Modules(dgateCrypto []js.Export, webCrypto js.Global) []js.Module {
	list := []module{
		{
			name: "path",
			exports: []string{
				"basename", "delimiter", "dirname", "extname", "format", "isAbsolute", "join", "normalize", "parse",
				"posix", "relative", "resolve", "sep",
			},
		},
		{name: "events", exports: []string{"EventEmitter", "once"}},
		{name: "assert", needs: nodeutil.AssertDependencies(), exports: []string{
			"AssertionError", "deepEqual", "deepStrictEqual", "doesNotThrow", "equal", "fail", "match",
			"notDeepStrictEqual", "notEqual", "notStrictEqual", "ok", "rejects", "strict", "strictEqual", "throws",
		}},
		{name: "querystring", exports: []string{"decode", "encode", "escape", "parse", "stringify", "unescape"}},
		{name: "string_decoder", exports: []string{"StringDecoder"}},
		{
			name: "crypto",
			needs: slices.Concat(
				[]js.Export{{Name: "web", New: webCrypto.New}}, dgateCrypto, webcrypto.Scrypt(), webcrypto.NodeKeys(),
			),
			exports: []string{
				"KeyObject", "createHash", "createHmac", "createPrivateKey", "createPublicKey", "createSecretKey",
				"constants", "createSign", "createVerify", "sign", "verify", "getHashes", "getRandomValues",
				"randomBytes", "randomInt", "randomUUID", "scrypt", "scryptSync", "subtle", "timingSafeEqual",
				"webcrypto",
			},
		},
	}

	modules := []js.Module{{Name: "stream/web", Exports: stream.Globals()}}
	for _, m := range list {
		modules = append(modules, m.toJSModule())
	}
	return modules
}

// toJSModule converts m to a js.Module. The object that m's JavaScript source returns becomes the default export.
func (m module) toJSModule() js.Module {
	source, _ := files.ReadFile(path.Base(m.name) + ".js") // cannot fail: the file is embedded
	script := native.NewScript(m.name, string(source), native.PassAsObject(m.needs...))
	exports := []js.Export{{Name: "default", New: func(vm *js.VM) goja.Value { return script.Object(vm) }}}
	return js.Module{Name: m.name, Exports: append(exports, script.Exports(m.exports...)...)}
}

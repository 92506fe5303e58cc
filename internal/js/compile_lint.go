package js

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// lint returns the warnings about the code of src. p must have been compiled from src alone.
func (e *Engine) lint(p *Program, src Source) (warnings lint.Findings) {
	defer func() { _ = recover() }() // a compiler panic is reported later, when another module imports this code
	found := p.Lint(src, e.compilerOptions)
	for _, r := range found.Globals {
		warnings.Add(lint.UndefinedGlobal, "", "%s:%d:%d: %.100s is not defined; %s", r.File, r.Line, r.Column, r.Name,
			cmp.Or(globalAlternatives[r.Name], "declare or import it, or test for it with typeof"))
	}
	return append(warnings, found.Patterns...)
}

const (
	useStorage = "use the cache of dgate/storage, or the documents of dgate/state"
	noFiles    = "modules have no file system; import the file instead"
	noThreads  = "modules have no threads; share data through dgate/storage or dgate/state"
	noBrowser  = "modules do not run in a browser; the global object is globalThis"
	useWorker  = "use export default { fetch(request) { … } }"
)

// globalAlternatives suggests replacements for the globals of other runtimes. It affects only the text of a warning,
// not which globals are reported as missing.
var globalAlternatives = map[string]string{
	"caches":           "use the cache policy for responses, or the cache of dgate/storage for values",
	"WebSocketPair":    "modules cannot accept WebSocket connections; route them to a service, which proxies them",
	"XMLHttpRequest":   "use fetch",
	"EventSource":      "use fetch, and read response.body as a stream",
	"FileReader":       "use the methods text, arrayBuffer and stream of Blob",
	"localStorage":     useStorage,
	"sessionStorage":   useStorage,
	"indexedDB":        useStorage,
	"window":           noBrowser,
	"document":         "modules have no DOM; bundle an HTML parser from npm",
	"DOMParser":        "bundle an HTML or XML parser from npm",
	"location":         "use new URL(request.url), or ctx.request()",
	"addEventListener": useWorker,
	"Deno":             useWorker + ", and process.env for variables",
	"Bun":              useWorker + ", and process.env for variables",
	"scheduler":        "use setTimeout, or asyncSleep of the module dgate",
	"__dirname":        noFiles,
	"__filename":       noFiles,
	"WebAssembly":      "use a package in pure JavaScript, or call a service",
	"Temporal":         "use Date and Intl.DateTimeFormat, or bundle a polyfill from npm",
	"Worker":           noThreads,
	"MessageChannel":   noThreads,
	"BroadcastChannel": noThreads,
	"Atomics":          noThreads,

	"SharedArrayBuffer":        noThreads,
	"DisposableStack":          "use using declarations, or try and finally",
	"AsyncDisposableStack":     "use await using declarations, or try and finally",
	"ReadableStreamBYOBReader": "use getReader() without a mode",
	"FixedLengthStream":        "use TransformStream",
	"IdentityTransformStream":  "use TransformStream",
}

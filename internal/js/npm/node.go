package npm

import (
	"slices"
	"strings"
)

// builtIn tells whether an import is of something that the engine has.
func builtIn(path string) bool {
	return path == "dgate" || strings.HasPrefix(path, "dgate/") || slices.Contains(BuiltIn, strings.TrimPrefix(path, "node:"))
}

// BuiltIn are the modules of Node.js that the engine has, as far as it has them.
var BuiltIn = []string{
	"assert", "async_hooks", "buffer", "console", "crypto", "events", "path", "querystring", "stream/web", "string_decoder", "url", "util",
}

var nodeModules = []string{
	"assert", "assert/strict", "async_hooks", "buffer", "child_process", "cluster", "console", "constants", "crypto",
	"dgram", "diagnostics_channel", "dns", "dns/promises", "domain", "events", "fs", "fs/promises", "http", "http2",
	"https", "inspector", "module", "net", "os", "path", "path/posix", "path/win32", "perf_hooks", "process", "punycode",
	"querystring", "readline", "readline/promises", "repl", "sqlite", "stream", "stream/consumers", "stream/promises",
	"stream/web", "string_decoder", "sys", "test", "timers", "timers/promises", "tls", "trace_events", "tty", "url",
	"util", "util/types", "v8", "vm", "wasi", "worker_threads", "zlib",
}

// addonLoaders are packages that load machine code for others.
var addonLoaders = []string{"node-gyp-build", "bindings", "@mapbox/node-pre-gyp"}

const (
	useHono  = "use hono"
	useFetch = "use the built-in fetch"
	useHTTP  = "databases can be reached over HTTP with fetch, and dgate/state keeps documents"
)

// alternatives are what works instead of popular packages that cannot.
var alternatives = map[string]string{
	"express": useHono, "koa": useHono, "fastify": useHono, "connect": useHono, "restify": useHono, "@hapi/hapi": useHono, "@nestjs/core": useHono,
	"node-fetch": useFetch, "got": useFetch, "request": useFetch, "superagent": useFetch, "undici": useFetch, "needle": useFetch,
	"pg": useHTTP, "mysql": useHTTP, "mysql2": useHTTP, "mongodb": useHTTP, "mongoose": useHTTP, "redis": useHTTP, "@redis/client": useHTTP, "ioredis": useHTTP,
	"bcrypt": "use bcryptjs", "argon2": "use bcryptjs",
	"dotenv":  "process.env has the variables that the option env names",
	"winston": "use console", "pino": "use console",
}

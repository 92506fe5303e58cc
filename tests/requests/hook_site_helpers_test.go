package requests

import (
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// site has a directory for each kind of neighbour that a script can have.
const site = `	handle /respond* {
		dgate_js respond.ts util.js
		respond "module {http.dgate.module}"
	}
	handle /files/* {
		dgate_js touch.ts
		file_server
	}
	handle /rewritten/* {
		dgate_js upper.ts
		file_server
	}
	handle /proxy* {
		dgate_js touch.ts
		reverse_proxy {$UP}
	}
	handle /php* {
		dgate_js upper.ts
		php_fastcgi {$FCGI}
	}
	handle /templates/* {
		dgate_js upper.ts
		templates
		file_server
	}
	handle /encode* {
		dgate_js upper.ts
		encode gzip
		respond "{path} {$TEXT}"
	}
	handle /dynamic* {
		dgate_js upstream.ts
		reverse_proxy {http.request.header.X-Upstream}
	}
	handle /moved/* {
		dgate_js move.ts
		file_server
	}
	handle /fail/* {
		dgate_js fail.ts {
			limits {
				cpu 20ms
				timeout 500ms
				body 1KiB
			}
		}
		respond "not reached"
	}
	handle /rescue/* {
		dgate_js rescue.ts
		file_server
	}
	@denied path /matched/secret
	dgate_js @denied deny.ts
	respond /matched/* "open"
	handle_errors {
		header X-Error {err.status_code}
		respond "sorry: {err.status_code}"
	}`

var siteFiles = map[string]string{
	"util.js": `export const hello = (name) => "hello " + name`,
	"respond.ts": `import { hello } from "./util"
		export const requestModifier = (ctx: any) => {
			const name = ctx.request().query.get("name")
			if (name) ctx.response().send(hello(name))
		}`,
	"touch.ts": `export const requestModifier = (ctx) => { ctx.request().headers.set("x-touched", "request") }
		export const responseModifier = (ctx, up) => { up.headers.set("x-touched", ctx.request().headers.get("x-touched")) }`,
	"upper.ts": `export const responseModifier = async (ctx, up) => {
		up.writeBody(new TextDecoder().decode(await up.readBody()).toUpperCase())
	}`,
	"upstream.ts": `export const requestModifier = (ctx) => { ctx.request().headers.set("x-upstream", ctx.request().query.get("to")) }`,
	"fail.ts": `export const requestModifier = async (ctx) => {
			switch (ctx.request().path) {
			case "/fail/throw": throw new Error("boom")
			case "/fail/loop": for (;;);
			case "/fail/never": await new Promise(() => {})
			case "/fail/late": await new Promise((r) => setTimeout(r, 60000))
			case "/fail/body": await ctx.request().readBody(); break
			case "/fail/denied": ctx.response().status(403).send("denied")
			}
		}`,
	"move.ts":     `export const requestModifier = (ctx) => { ctx.request().path = ctx.request().path.replace("moved", "files") }`,
	"rescue.ts":   `export const errorHandler = (ctx, e) => { if (e.status === 404) ctx.response().status(404).send("no page " + ctx.request().path) }`,
	"deny.ts":     `export const requestHandler = (ctx) => ctx.response().status(403).send("denied")`,
	"files/a":     "some text",
	"index.php":   "<?php // run by the test",
	"php":         "",
	"rescue/a":    "there",
	"rewritten/a": "some text",
	"templates/a": "{{upper `shouted`}} {{.Req.Method}}",
}

// startNeighbours runs the site with an upstream and a FastCGI responder. It sets environment variables, so the test
// cannot be parallel.
func startNeighbours(t testing.TB) (*fixture.Gateway, *harness.Upstream) {
	t.Helper()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	t.Setenv("UP", up.URL)
	t.Setenv("FCGI", fixture.FastCGI(t))
	t.Setenv("TEXT", strings.Repeat("long enough to be worth compressing ", 30))
	return fixture.StartSite(t, site, siteFiles), up
}

func unzipped(t testing.TB, text string) string {
	t.Helper()
	zip, err := gzip.NewReader(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := io.ReadAll(zip)
	if err != nil {
		t.Fatal(err)
	}
	return string(plain)
}

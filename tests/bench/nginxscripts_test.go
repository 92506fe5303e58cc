package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// nginxModules is where Debian installs them.
const nginxModules = "/usr/lib/nginx/modules/"

// scriptsNginx is completed with the modules to load, and with the directives that run the script.
const scriptsNginx = `%s
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	access_log off;
	keepalive_requests 1000000;
	subrequest_output_buffer_size 16k;
	proxy_http_version 1.1;
	proxy_set_header Connection "";
	upstream first { server $UP0; keepalive 64; }
	upstream second { server $UP1; keepalive 64; }
	server {
		listen $PLAIN;
		location /first/ { proxy_pass http://first; }
		location /second/ { proxy_pass http://second; }
		location / { %s }
	}
}
`

//nolint:dupword // Lua closes each block with the same word
const scriptsLua = `local json = require "cjson"
local page
if ngx.var.uri == "/merge" then
	local a, b = ngx.location.capture_multi({ { "/first/1" }, { "/second/2" } })
	page = json.decode(a.body)
	page.related = json.decode(b.body)
else
	local upstream = ngx.location.capture("/first/10")
	ngx.header["X-Received"] = upstream.header["X-Received"]
	page = json.decode(upstream.body)
	if ngx.var.uri == "/field/10" then
		page.owner = "ada"
	else
		for i, item in ipairs(page.items) do
			page.items[i] = {
				id = item.id, title = item.title, value = item.price * item.stock, tags = item.tags,
				author = item.author.name,
			}
		end
	end
end
local body = json.encode(page)
ngx.header.content_length = #body
ngx.print(body)`

const scriptsNJS = `async function serve(r) {
	let page;
	if (r.uri === "/merge") {
		const both = await Promise.all([r.subrequest("/first/1"), r.subrequest("/second/2")]);
		page = JSON.parse(both[0].responseText);
		page.related = JSON.parse(both[1].responseText);
	} else {
		const upstream = await r.subrequest("/first/10");
		r.headersOut["X-Received"] = upstream.headersOut["X-Received"];
		page = JSON.parse(upstream.responseText);
		if (r.uri === "/field/10") { %s } else { %s }
	}
	r.return(200, JSON.stringify(page));
}
export default { serve };`

// startScriptedNginx starts nginx with Lua and with njs, if they are installed. They serve three of the scripts.
func startScriptedNginx(b *testing.B, upstreams [2]string) (servers []productionServer) {
	code := map[string]string{}
	for _, s := range pageScripts {
		code[s.route] = s.code
	}

	for _, language := range []struct {
		name, directives string
		modules          []string
	}{
		{"Lua", "content_by_lua_file main.lua;", []string{"ndk_http_module.so", "ngx_http_lua_module.so"}},
		{"njs", "js_import main.js; js_content main.serve;", []string{"ngx_http_js_module.so"}},
	} {
		var load strings.Builder
		if slices.ContainsFunc(language.modules, func(file string) bool {
			_, err := os.Stat(nginxModules + file)
			return err != nil
		}) {
			fmt.Println(language.name, "is skipped: install libnginx-mod-http-lua, lua-cjson and libnginx-mod-http-js")
			continue
		}

		for _, file := range language.modules {
			fmt.Fprintf(&load, "load_module %s;\n", nginxModules+file)
		}
		s := productionServer{
			name: "nginx + " + language.name, scripts: true, plain: ports.Free(b),
			only: []string{"/merge", "/field/10", "/pick/10"}, reorders: true,
		}

		s.start(b, strings.Fields("nginx -p . -e stderr -c nginx.conf"), map[string]string{
			"nginx.conf": fmt.Sprintf(scriptsNginx, &load, language.directives),
			"main.lua":   scriptsLua,
			"main.js":    fmt.Sprintf(scriptsNJS, code["field"], code["pick"]),
		}, strings.NewReplacer("$PLAIN", s.plain, "$UP0", upstreams[0], "$UP1", upstreams[1]), "/merge")

		servers = append(servers, s)
	}

	return servers
}

// sameBody reports whether the server's nth response has the right body. If the server reorders keys, only one body in
// a hundred is parsed, and the others must have the right length. Parsing them all would starve the server of requests.
func (s *productionServer) sameBody(n int, got []byte, want string) bool {
	if !s.reorders {
		return string(got) == want
	}
	if n%100 != 0 {
		return len(got) == len(want)
	}
	var a, b any
	return json.Unmarshal(got, &a) == nil && json.Unmarshal([]byte(want), &b) == nil && reflect.DeepEqual(a, b)
}

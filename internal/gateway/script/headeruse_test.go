package script

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestMayReadHeader(t *testing.T) {
	for code, want := range map[string]bool{
		`request.headers.get("x-role")`:                  true,
		`request.headers.get(ctx.options.header)`:        true,
		`request.headers.get("X-" + name)`:               true,
		`const { headers } = request; headers.get(name)`: true,
		`fetch(url, { headers: request.headers })`:       true,
		`Object.fromEntries(request.headers)`:            true,

		`const { headers } = request; check(headers)`:         true,
		`const { headers: all, url } = request; check(all)`:   true,
		`fetch("http://auth/", ctx.request())`:                true,
		`service("auth").fetch(request)`:                      true,
		`fetch(new Request(url, request), { method: "GET" })`: true,

		`request.headers?.get("Authorization")`:                     false,
		`service("auth").fetch("/keys")`:                            false,
		`fetch(ctx.options.url, { headers: { Authorization: t } })`: false,
		`request.headers.get("Authorization")`:                      false,
		`request.headers.set(name, value)`:                          false,
		`new Response("no", { headers: { Allow: "" } })`:            false,
	} {
		step := Step{Bundle: &Bundle{Modules: []*resource.Module{{Payload: []byte(code)}}}}
		if got := step.MayReadHeader("X-Role"); got != want {
			t.Errorf("MayReadHeader(X-Role) of %s = %t, want %t", code, got, want)
		}
	}
}

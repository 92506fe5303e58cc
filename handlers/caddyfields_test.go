package handlers

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

func TestCaddyHasThePrivateFields(t *testing.T) {
	if err := caddycompat.CheckFields(); err != nil {
		t.Fatal(err)
	}

	host := new(reverseproxy.Host)
	caddycompat.NumRequests.Of(host).Store(7)
	if host.NumRequests() != 7 || host.Fails() != 0 {
		t.Errorf("got %d requests and %d fails, want 7 and 0", host.NumRequests(), host.Fails())
	}
}

// These tests change globals, so they are not parallel.
func TestMissingPrivateFieldFailsTheConfiguration(t *testing.T) {
	t.Run("middleware", func(t *testing.T) { testWithoutField(t, &caddycompat.Middleware) })
	t.Run("numRequests", func(t *testing.T) { testWithoutField(t, &caddycompat.NumRequests) })
	t.Run("trustedProxies", func(t *testing.T) { testWithoutField(t, &caddycompat.TrustedProxies) })
}

// testWithoutField provisions the app's proxy and each directive as if Caddy had renamed a field.
func testWithoutField[Owner, Value any](t *testing.T, field *caddycompat.Field[Owner, Value]) {
	t.Helper()
	original := *field
	defer func() { *field = original }()
	*field = caddycompat.FindField[Owner, Value]("renamed")
	const want = "has no field renamed of type"

	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	defer cancel()
	if _, err := NewProxy(ctx, nil); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("the app's proxy: got the error %v, want one with %q", err, want)
	}

	for _, name := range policy.Names() {
		spec, _ := policy.Lookup(name)
		module, isDirective := spec.New(new(policy.Env)).(caddy.Module)
		if !isDirective {
			continue
		}

		directive := module.CaddyModule().New().(caddy.Provisioner)
		if err := directive.Provision(ctx); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the directive of %s: got the error %v, want one with %q", name, err, want)
		}
	}
}

func TestPrivateFieldOfAnotherTypeIsNotWritten(t *testing.T) {
	type host struct{ numRequests int32 }
	changed := host{numRequests: 1}

	defer func() {
		const want = "has no field numRequests of type atomic.Int64"
		if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
			t.Errorf("got the panic %s, want one with %q", got, want)
		}
	}()
	caddycompat.FindField[host, atomic.Int64]("numRequests").Of(&changed)
}

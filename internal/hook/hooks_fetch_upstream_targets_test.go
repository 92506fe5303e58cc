package hook_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"testing"

	proxy "github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// oneService has only what ctx.service().targets() needs.
type oneService struct {
	hook.Services
	service *proxy.Service
}

func (o oneService) Targets(ctx context.Context, _ string) []string { return o.service.Addresses(ctx) }

// fetchUpstreamCaller returns a function that runs fetchUpstream for a service with n addresses, and starts the
// exchange.
func fetchUpstreamCaller(tb testing.TB, n int, result string) func() {
	tb.Helper()
	in := newScopeInfo()
	in.Service = &resource.Service{Name: "svc"}
	for i := range n {
		in.Service.URLs = append(in.Service.URLs, fmt.Sprintf("http://app%d.test", i))
	}

	service, err := proxy.Compile(in.Service, nil)
	if err != nil {
		tb.Fatal(err)
	}
	in.Services = oneService{service: service}
	vm := borrow(tb, newPool(tb, `export const fetchUpstream = (ctx) => `+result, js.Limits{}))
	r, w, pools := get(), httptest.NewRecorder(), new(proxy.Pools)

	return func() {
		target, err := hook.NewScope(w, r, in).FetchUpstream(vm)
		if err != nil || len(target.Preferred) == 0 {
			tb.Fatalf("FetchUpstream = %+v, %v, want preferred addresses", target, err)
		}
		pools.NewExchange(r.Context(), proxy.Request{Service: service, PreferredAddresses: target.Preferred})
	}
}

var balancers = map[string]string{"all": `ctx.service().targets()`, "two": `ctx.service().targets().slice(1, 3)`}

func TestLongListIsNotCopied(t *testing.T) {
	for name, result := range balancers {
		short := testing.AllocsPerRun(100, fetchUpstreamCaller(t, 3, result))
		if long := testing.AllocsPerRun(
			100,
			fetchUpstreamCaller(t, 1000, result),
		); long > short+2 { // goja boxes large numbers
			t.Errorf("%s: %v allocations for 1000 addresses, and %v for 3", name, long, short)
		}
	}
}

func BenchmarkTargets(b *testing.B) {
	for name, result := range balancers {
		for _, n := range []int{3, 1000} {
			b.Run(fmt.Sprintf("%s of %d", name, n), func(b *testing.B) {
				run := fetchUpstreamCaller(b, n, result)
				run()
				b.ReportAllocs()
				for b.Loop() {
					run()
				}
			})
		}
	}
}

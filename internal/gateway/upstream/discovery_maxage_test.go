package upstream

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// An address expires on time while its lookup hangs, and only for the services whose limit it has exceeded.
func TestAddressesExpireWhileTheLookupHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hanging := &lookup{stop: func() {}}
		hanging.result.Store(&lookupResult{endpoints: []endpoint{
			{address: netip.MustParseAddrPort("192.0.2.1:80"), confirmed: time.Now().Add(-5 * time.Second)},
			{address: netip.MustParseAddrPort("192.0.2.2:80"), confirmed: time.Now()},
		}})

		var pools Pools
		pools.Configure(Options{Logger: zap.NewNop(), AllowsDiscovery: true})
		pools.lookups = map[lookupKey]*lookup{{host: "shop", port: "80"}: hanging}
		defer pools.Close()

		var services []*Service
		for _, maxAge := range []time.Duration{20 * time.Second, time.Minute, 0} {
			s, err := Compile(&resource.Service{
				Name:            maxAge.String(),
				URLs:            []string{"http://shop"},
				Discovery:       resource.DiscoveryDNS,
				DiscoveryMaxAge: resource.Duration(maxAge),
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
			services = append(services, s)
		}
		pools.Swap(services, func() {})

		began := time.Now()
		for _, step := range []struct {
			after time.Duration
			want  []int // addresses, by service
		}{
			{14 * time.Second, []int{2, 2, 2}},
			{15 * time.Second, []int{1, 2, 2}},
			{20 * time.Second, []int{0, 2, 2}},
			{time.Hour, []int{0, 0, 2}},
		} {
			time.Sleep(time.Until(began.Add(step.after)))
			synctest.Wait()

			var got []int
			for _, s := range services {
				got = append(got, len(s.Health().Upstreams))
			}
			if !slices.Equal(got, step.want) {
				t.Errorf("after %s, the services have %v addresses, want %v", step.after, got, step.want)
			}
		}

		const want = "discoveryMaxAge (20s) has dropped 2 of 2 addresses"
		if got := services[0].Health().Discovery; !strings.Contains(got, want) {
			t.Errorf("the health of discovery is %q, want it to contain %q", got, want)
		}
	})
}

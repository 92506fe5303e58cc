package caddymodule

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/adminguard"
)

// Where an admin endpoint listens is known, or it is an error.
func TestResolveListenAddress(t *testing.T) {
	// fd opens a socket that Caddy finds by its number.
	fd := func(network, address string) (listen string, _ net.Addr) {
		l, err := new(net.ListenConfig).Listen(t.Context(), network, address)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close() //nolint:errcheck // there is a copy
		f, err := l.(interface{ File() (*os.File, error) }).File()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		return fmt.Sprint("fd/", f.Fd()), l.Addr()
	}

	tcp, at := fd("tcp", "127.0.0.1:0")
	unix, _ := fd("unix", filepath.Join(t.TempDir(), "s"))
	tests := map[string]struct {
		listen string
		want   []string
		err    string // part of it
	}{
		"nothing":            {"", []string{"127.0.0.1:2019"}, ""},
		"a port":             {":2020", []string{"0.0.0.0:2020"}, ""},
		"an IPv6 address":    {"[::1]:2020", []string{"[::1]:2020"}, ""},
		"a socket file":      {"unix//run/caddy", nil, ""},
		"a socket from afar": {tcp, []string{at.String()}, ""},
		"a file from afar":   {unix, nil, ""},
		"no socket":          {"fd/99999", nil, "bad file descriptor"},
		"any port":           {"localhost:0", nil, "the port would be chosen at random"},
		"an unknown network": {"mesh/host:2019", nil, "unknown network mesh"},
		"an unknown host":    {"no-such-host.invalid:2019", nil, "no-such-host.invalid"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			addrs, err := adminguard.ResolveListenAddress(t.Context(), tt.listen, "127.0.0.1:2019")
			switch {
			case tt.err == "":
				if err != nil {
					t.Errorf("resolving %q: %v, want no error", tt.listen, err)
				}
			case err == nil || !strings.Contains(err.Error(), tt.err):
				t.Errorf("resolving %q: error %v, want one containing %q", tt.listen, err, tt.err)
			}

			var got []string
			for _, addr := range addrs {
				got = append(got, netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()).String())
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("addresses of %q (-want +got):\n%s", tt.listen, diff)
			}
		})
	}
}

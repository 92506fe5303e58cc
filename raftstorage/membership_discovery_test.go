package raftstorage

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// book is a resolver with fixed answers.
type book struct {
	hosts map[string][]string
	srv   map[string][]*net.SRV
}

func (b book) LookupHost(_ context.Context, host string) ([]string, error) {
	if found, ok := b.hosts[host]; ok {
		return found, nil
	}
	return nil, errors.New("no such host")
}

func (b book) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	if found, ok := b.srv[name]; ok {
		return name, found, nil
	}
	return "", nil, errors.New("no such service")
}

func TestDiscovery(t *testing.T) {
	t.Parallel()
	known := book{
		hosts: map[string][]string{"nodes": {"10.0.0.2", "10.0.0.1", "fd00::1"}, "none": {}},
		srv: map[string][]*net.SRV{
			"_dgate._tcp.example.com": {{Target: "a.example.com.", Port: 7373}, {Target: "b.example.com.", Port: 7474}},
		},
	}

	tests := map[string]struct {
		entries, want []string
		problem       string
	}{
		"addresses as they are": {
			entries: []string{"a:1", "[fd00::1]:2", "10.0.0.1:3"}, want: []string{"a:1", "[fd00::1]:2", "10.0.0.1:3"},
		},
		"the port can be left": {
			entries: []string{"a", "dns://nodes"},
			want:    []string{"a:7373", "10.0.0.1:7373", "10.0.0.2:7373", "[fd00::1]:7373"},
		},
		"all addresses of a name": {
			entries: []string{"dns://nodes:9"}, want: []string{"10.0.0.1:9", "10.0.0.2:9", "[fd00::1]:9"},
		},
		"a service": {
			entries: []string{"srv://_dgate._tcp.example.com"},
			want:    []string{"a.example.com:7373", "b.example.com:7474"},
		},
		"each address once": {
			entries: []string{"a:1", "a:1", "10.0.0.1:9", "dns://nodes:9"},
			want:    []string{"a:1", "10.0.0.1:9", "10.0.0.2:9", "[fd00::1]:9"},
		},
		"one that fails": {
			entries: []string{"dns://gone:1", "a:1"}, want: []string{"a:1"}, problem: "join dns://gone:1: no such host",
		},
		"one without addresses": {
			entries: []string{"dns://none:1"}, problem: "join dns://none:1: it resolves to no address",
		},
		"a service that fails": {
			entries: []string{"srv://_dgate._tcp.gone.com"},
			problem: "join srv://_dgate._tcp.gone.com: no such service",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := resolveJoin(t.Context(), known, tt.entries)
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("addresses (-want +got):\n%s", diff)
			}
			if text := errorText(err); text != tt.problem {
				t.Errorf("error %q, want %q", text, tt.problem)
			}
		})
	}
}

func TestJoinEntries(t *testing.T) {
	t.Parallel()
	tests := map[string]struct{ entry, problem string }{
		"an unknown scheme":    {"http://a:1", "unknown scheme"},
		"no host":              {":7373", "no host"},
		"an odd port":          {"a:http", `invalid port "http"`},
		"port 0":               {"a:0", `invalid port "0"`},
		"empty":                {"", "no host"},
		"a path":               {"dns://a/b", "no host"},
		"a service unnamed":    {"srv://example.com", "does not name a service"},
		"a service and a port": {"srv://_dgate._tcp.example.com:1", "does not name a service"},
		"too many colons":      {"a:1:2", "is not an address"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := CheckJoin(tt.entry)
			if err == nil {
				t.Fatalf("CheckJoin(%q) succeeded, want an error with %q", tt.entry, tt.problem)
			}
			if !strings.Contains(err.Error(), tt.problem) {
				t.Errorf("CheckJoin(%q) = %v, want %q in it", tt.entry, err, tt.problem)
			}
			if !strings.Contains(err.Error(), "join "+tt.entry) {
				t.Errorf("CheckJoin(%q) = %v, want it to name the join entry", tt.entry, err)
			}
		})
	}

	for _, good := range []string{"a:1", "a", "[::1]", "dns://a", "srv://_dgate._tcp.a.b"} {
		if err := CheckJoin(good); err != nil {
			t.Errorf("CheckJoin(%q) = %v, want success", good, err)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// An unreachable server counts toward the size of the join list, unless its address came from a DNS lookup.
func TestCountListed(t *testing.T) {
	ms := &membership{host: idleHost{}}
	dns := book{hosts: map[string][]string{"pods": {"192.0.2.1", "192.0.2.2"}}}
	for list, want := range map[string]int{
		"a:7373 b:7000":   3,
		"a b [::1]":       4,
		"a a:7373":        2,
		"a dns://pods:80": 2,
	} {
		c := &Cluster{Join: strings.Fields(list)}
		addresses, err := resolveJoin(t.Context(), dns, c.Join)
		if err != nil {
			t.Fatal(err)
		}
		errs := slices.Repeat([]error{errors.New("unreachable")}, len(addresses))
		if got := ms.countListed(c, addresses, make([]nodeInfo, len(addresses)), errs); got != want {
			t.Errorf("join %s: %d servers, want %d", list, got, want)
		}
	}
}

// idleHost is a server that has not started raft.
type idleHost struct{ host }

func (idleHost) id() raft.ServerID          { return "self" }
func (idleHost) currentRaftNode() *raftNode { return nil }

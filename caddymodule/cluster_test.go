package caddymodule

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/cluster"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

const testSecret = "correct horse battery staple"

func TestClusterMistakes(t *testing.T) {
	t.Setenv("DGATE_TEST_SECRET", testSecret)
	t.Setenv("DGATE_TEST_EMPTY", "")
	t.Setenv("DGATE_TEST_JOIN", "10.0.0.1:7373, 10.0.0.2")
	token := peer.Token{Cluster: "prod", Secret: testSecret, Addresses: []string{"10.0.0.1:7373"}}.String()
	file := filepath.Join(t.TempDir(), "no.pem")
	if err := os.WriteFile(file, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}

	missing := filepath.Join(filepath.Dir(file), "missing.pem")
	tests := map[string]struct {
		config cluster.Cluster
		want   string // what the error has; "" is none
	}{
		"nothing but the block": {cluster.Cluster{}, ""},
		"a name":                {cluster.Cluster{Name: "prod"}, ""},
		"a secret":              {cluster.Cluster{Secret: "{env.DGATE_TEST_SECRET}"}, ""},
		"several addresses in one": {
			cluster.Cluster{Secret: testSecret, Join: []string{"{env.DGATE_TEST_JOIN}"}}, "",
		},
		"a token":               {cluster.Cluster{Token: token}, ""},
		"loopback for loopback": {cluster.Cluster{Listen: "127.0.0.1:7373", Advertise: "127.0.0.1:7373"}, ""},
		"an empty variable": {
			cluster.Cluster{Secret: "{env.DGATE_TEST_EMPTY}"},
			"cluster: secret: evaluated placeholder {env.DGATE_TEST_EMPTY} is empty",
		},
		"an unset variable in join": {
			cluster.Cluster{Secret: testSecret, Join: []string{"{env.DGATE_TEST_NOT_SET}:7373"}},
			"cluster: join: evaluated placeholder {env.DGATE_TEST_NOT_SET} is empty",
		},
		"a short secret": {
			cluster.Cluster{Secret: "hunter2"}, "cluster: secret must be at least 32 bytes",
		},
		"a short previous secret": {
			cluster.Cluster{Secret: testSecret, SecretPrevious: []string{"hunter2"}},
			"cluster: secret_previous must be at least 32 bytes",
		},
		"only a previous secret": {cluster.Cluster{SecretPrevious: []string{testSecret}}, "requires secret"},
		"a role that there is not": {
			cluster.Cluster{Role: "observer"}, `role must be voter or edge, not "observer"`,
		},
		"edge without join": {cluster.Cluster{Secret: testSecret, Role: "edge"}, "role edge needs join"},
		"nobody to find": {
			cluster.Cluster{Secret: testSecret, Expect: 3}, "expect 3 needs join with the addresses of all 3",
		},
		"an even number": {
			cluster.Cluster{Secret: testSecret, Expect: 4, Join: []string{"a"}}, "expect 4 must be 1, 3 or 5",
		},
		"join without a secret": {cluster.Cluster{Join: []string{"10.0.0.1:7373"}}, "need secret"},
		"listening without a secret": {
			cluster.Cluster{Listen: ":7373"}, "listen :7373 can be reached from outside",
		},
		"no port": {
			cluster.Cluster{Secret: testSecret, Listen: "10.0.0.1"}, `listen "10.0.0.1" must be host:port`,
		},
		"an address that is none": {
			cluster.Cluster{Secret: testSecret, Join: []string{"http://10.0.0.1:7373"}},
			"join http://10.0.0.1:7373 has an unknown scheme",
		},
		"a service that is none": {
			cluster.Cluster{Secret: testSecret, Join: []string{"srv://example.com"}}, "does not name a service",
		},
		"advertise loopback": {
			cluster.Cluster{Secret: testSecret, Advertise: "127.0.0.1:7373"},
			"advertise 127.0.0.1:7373 is reachable from this machine only",
		},
		"advertise everything": {
			cluster.Cluster{Secret: testSecret, Advertise: "0.0.0.0:7373"},
			"is not an address that other nodes can connect to",
		},
		"advertise no port": {
			cluster.Cluster{Secret: testSecret, Advertise: "10.0.0.1:http"}, `advertise "10.0.0.1:http"`,
		},
		"a name with a space": {cluster.Cluster{Name: "my cluster"}, "the name of the cluster"},
		"a token and a secret": {
			cluster.Cluster{Token: token, Secret: testSecret}, "token already contains a name and a secret",
		},
		"a token that is none": {cluster.Cluster{Token: "prod"}, "`dgate-cli cluster token` prints one"},
		"own certificates, without one": {
			cluster.Cluster{TLS: &cluster.TLS{CA: file, Cert: file}}, "tls needs three files, and key is missing",
		},
		"own certificates, without file": {
			cluster.Cluster{TLS: &cluster.TLS{CA: missing, Cert: file, Key: file}}, "tls: cluster CA: open " + missing,
		},
		"own certificates that are none": {
			cluster.Cluster{TLS: &cluster.TLS{CA: file, Cert: file, Key: file}}, file + " contains no PEM certificate",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got, err := cluster.Resolve(&tt.config, "test")
			switch {
			case tt.want == "" && (err != nil || got == nil):
				t.Errorf("%v, error %v", got, err)
			case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
				t.Errorf("error %v, want %s", err, tt.want)
			case err != nil && (strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), testSecret)):
				t.Errorf("the error has the secret: %v", err)
			}
		})
	}
}

func TestClusterOptions(t *testing.T) {
	t.Setenv("DGATE_TEST_JOIN", "10.0.0.1:7373, 10.0.0.2")
	c := cluster.Cluster{
		Token:       peer.Token{Cluster: "prod", Secret: testSecret, Addresses: []string{"10.0.0.9:7373"}}.String(),
		Join:        []string{"{env.DGATE_TEST_JOIN}"},
		Role:        "edge",
		LeaveOnExit: true,
	}

	got, err := cluster.Resolve(&c, "v1")
	if err != nil {
		t.Fatal(err)
	}
	if join := strings.Join(got.Join, " "); join != "10.0.0.1:7373 10.0.0.2 10.0.0.9:7373" {
		t.Errorf("resolved Join = %q, want the environment's two addresses, then the token's", join)
	}

	if got.Name != "prod" {
		t.Errorf("resolved Name = %q, want prod, from the token", got.Name)
	}
	if !got.Edge {
		t.Error("resolved Edge = false, want true for the role edge")
	}
	if !got.LeaveOnExit {
		t.Error("resolved LeaveOnExit = false, want true")
	}
	if got.Version != "v1" {
		t.Errorf("resolved Version = %q, want v1", got.Version)
	}
	if got.Secret.Text() != testSecret {
		t.Errorf("resolved Secret = %q, want the token's %q", got.Secret.Text(), testSecret)
	}
}

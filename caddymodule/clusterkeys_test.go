package caddymodule

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/cluster"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
)

// Without a key of its own, what a node encrypts is readable with the cluster's secret, and with
// previous ones.
func TestClusterKeys(t *testing.T) {
	const secret = "correct horse battery staple"
	app := func(change func(*App)) *App {
		a := &App{Cluster: &cluster.Cluster{Secret: secret, SecretPrevious: []string{secret + " of old"}}}
		change(a)
		return a
	}

	tests := map[string]struct {
		app  *App
		keys int
		want string
	}{
		"the secrets' keys":         {app(func(*App) {}), 2, ""},
		"after those of the option": {app(func(a *App) { a.encryptionKeys = []*keyring.KEK{keyring.NewKEK()} }), 3, ""},
		"no secret, no key":         {app(func(a *App) { a.Cluster = &cluster.Cluster{} }), 0, ""},
		"own certificates need a key": {
			app(func(a *App) { a.Cluster = &cluster.Cluster{TLS: selfSignedClusterTLS(t)} }),
			0,
			"needs the option encryption_key",
		},
		"own certificates with a key": {app(func(a *App) {
			a.Cluster = &cluster.Cluster{TLS: selfSignedClusterTLS(t)}
			a.encryptionKeys = []*keyring.KEK{keyring.NewKEK()}
		}), 1, ""},
		"own certificates and a secret": {app(func(a *App) { a.Cluster.TLS = selfSignedClusterTLS(t) }), 2, ""},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := tt.app.provisionCluster()
			if tt.want != "" {
				if err == nil || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("provisionCluster = %v, want an error containing %q", err, tt.want)
				}
				return
			}

			if err != nil {
				t.Fatalf("provisionCluster = %v, want nil", err)
			}
			if len(tt.app.encryptionKeys) != tt.keys {
				t.Errorf("provisionCluster left %d encryption keys, want %d", len(tt.app.encryptionKeys), tt.keys)
			}
		})
	}
}

package caddymodule

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// failing refuses to start, as an app, and to load a configuration, which Caddy asks it for when all
// apps have started.
type failing struct {
	Name string `json:"name"`
}

func init() {
	caddy.RegisterModule(failing{"dgate_failing"})
	caddy.RegisterModule(failing{"caddy.config_loaders.dgate_failing"})
}

func (f failing) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: caddy.ModuleID(f.Name), New: func() caddy.Module { return &failing{f.Name} }}
}

var errFailing = errors.New("as the test wants")

func (failing) Start() error                             { return errFailing }
func (failing) Stop() error                              { return nil }
func (failing) LoadConfig(caddy.Context) ([]byte, error) { return nil, errFailing }

// After a reload that fails, wherever that is, what the node does by itself goes on for the configuration
// before: changes are announced, and certificates that end; and secrets stay readable with its keys.
func TestFailedReloads(t *testing.T) {
	mark.Long(t)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("XDG_DATA_HOME", t.TempDir())
	t.Cleanup(func() {
		if err := caddy.Stop(); err != nil {
			t.Error(err)
		}
	})

	load := func(name, key, loader, app string) error {
		return caddy.Load([]byte(`{"admin": {"disabled": true`+loader+`}, "apps": {
			"dgate": {"storage": "memory", "encryption_key": ["`+key+`"]},
			"events": {"subscriptions": [{"events": ["dgate.change_applied", "dgate.certificate_expiring"], "handlers": [{"handler": "dgate_test", "name": "`+name+`"}]}]}
		`+app+`}}`), true)
	}

	right, other := strings.Repeat("a", 64), strings.Repeat("b", 64) // a passphrase would take longer
	if err := load("right", right, "", ""); err != nil {
		t.Fatal(err)
	}
	app, err := caddy.ActiveContext().App("dgate")
	if err != nil {
		t.Fatal(err)
	}

	a := app.(*App)
	secret := &resource.Secret{Name: "s", Namespace: "default", Data: "planted"}
	put(t, a, secret)
	awaitEvents(t, "right: dgate.change_applied")
	cert, private := resourcetest.Certificate(t, "node.test")

	for i, wrong := range []struct{ loader, app string }{
		{app: `, "dgate_failing": {}`},
		{loader: `, "config": {"load": {"module": "dgate_failing"}}`},
	} {
		if err := load("wrong", other, wrong.loader, wrong.app); err == nil ||
			!strings.Contains(err.Error(), errFailing.Error()) {
			t.Fatalf("the configuration does not fail as it must: %v", err)
		}

		put(t, a, &resource.Domain{
			Name: fmt.Sprint("d", i), Namespace: "default", Patterns: []string{"node.test"}, Cert: cert,
			PrivateKey: private,
		})
		awaitEvents(t, "right: dgate.change_applied", "right: dgate.certificate_expiring")
		if err := readSecretWithKey(a, secret.Key(), right); err != nil {
			t.Errorf("after a restart, the secret could not be read: %v", err)
		}
	}
}

// After a restore, a reload can bring the key of what the backup has, for what Caddy reads before it starts.
func TestReloadWithKeyOfBackup(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("XDG_DATA_HOME", t.TempDir())
	t.Cleanup(func() { _ = caddy.Stop() })
	load := func(keys string) *App {
		t.Helper()
		if err := caddy.Load([]byte(`{"admin": {"disabled": true}, "storage": {"module": "dgate"}, "apps": {
			"dgate": {"storage": "memory", "encryption_key": [`+keys+`]},
			"pki": {"certificate_authorities": {"local": {"install_trust": false}}}
		}}`), true); err != nil {
			t.Fatal(err)
		}

		app, err := caddy.ActiveContext().App("dgate")
		if err != nil {
			t.Fatal(err)
		}
		return app.(*App)
	}

	before, now := strings.Repeat("b", 64), strings.Repeat("a", 64)
	var backup bytes.Buffer
	if _, err := load(`"`+before+`"`).node.Store.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	if err := caddy.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := load(`"`+now+`"`).node.Store.Restore(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}

	load(`"` + now + `", "` + before + `"`)
	if locked := load(`"` + now + `"`).node.Keys.LockedReason(); locked != "" {
		t.Errorf("the keyring is locked after adding and removing the backup's key, want it unlocked: %s", locked)
	}
}

// readSecretWithKey tells whether a node that is started with a key can read a secret.
func readSecretWithKey(a *App, of resource.Key, key string) error {
	kek, err := keyring.ParseKEK(key)
	if err != nil {
		return err
	}

	return a.node.Store.DB().View(func(r *state.Reader) error {
		rec, _, err := r.Get(of)
		if err != nil {
			return err
		}

		secret, err := rec.Object()
		if err != nil {
			return err
		}
		_, err = keyring.New(a.node.Store, keyring.Source{
			Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} },
		}).Open(of, "data", secret.(*resource.Secret).Data)

		return err
	})
}

func put(t *testing.T, a *App, obj resource.Object) {
	t.Helper()
	if _, err := a.Writer().Apply(t.Context(), change.Change{Object: obj}); err != nil {
		t.Fatal(err)
	}
}

// awaitEvents expects that the next events begin like that, in any order: nobody waits for who announces another kind.
func awaitEvents(t *testing.T, want ...string) {
	t.Helper()
	for range want {
		event := <-recorded
		i := slices.IndexFunc(want, func(beginning string) bool { return strings.HasPrefix(event, beginning+" ") })
		if i < 0 {
			t.Fatalf("event %s, want %q", event, want)
		}
		want = slices.Delete(want, i, i+1)
	}
}

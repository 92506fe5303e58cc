package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// fallthroughCaddyfile passes the requests without a route to a stand-in for the application.
const fallthroughCaddyfile = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	dgate {
		storage memory
		resources resources.yaml
	}
}

http://:{$SITE_PORT} {
	route {
		respond /health ok
		dgate {
			fallthrough
		}
		respond "the application"
	}
}
`

// A guarded path is never open while a new node applies its files.
func TestFirstStartOpensNothing(t *testing.T) {
	// Caddy starts its apps in a random order, and the port is open early only if that of HTTP comes first.
	starts := mark.Sample(t, 4, 12)
	t.Parallel()

	// The modules make the files take a while.
	resources := "routes: [{name: admin, paths: [/admin/*], use: [key-auth: {}, caddy: respond inside]}]\nmodules:\n"
	for i := range 20 {
		resources += fmt.Sprintf("  - {name: m%d, payloadFile: m%[1]d.js}\n", i)
	}

	for range starts {
		c := harness.New(t, fallthroughCaddyfile)
		fixture.WriteFile(t, c, "resources.yaml", resources)
		for i := range 20 {
			fixture.WriteFile(t, c, fmt.Sprintf("m%d.js", i), fmt.Sprintf("export const requestModifier = () => %d", i))
		}

		started := make(chan error, 1)
		go func() { started <- c.Start() }()
		got := firstDecision(c.Site+"/admin/users", started)
		if err := <-started; err != nil {
			t.Fatal(err)
		}

		if got.Status != http.StatusUnauthorized {
			t.Fatalf("the first response to a client without a key: %s", got)
		}
		if got, err := harness.Get(c.Site + "/other"); err != nil || got.Body != "the application" {
			t.Fatalf("a path without a route: %v, %v", got, err)
		}
		if err := c.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// firstDecision requests a URL without a pause, and returns the first response other than 503. It returns nil if the
// start of Caddy has failed, and leaves its result in the channel.
func firstDecision(url string, started chan error) *harness.Answer {
	for {
		got, err := harness.Get(url)
		if err == nil && got.Status != http.StatusServiceUnavailable {
			return got
		}

		select {
		case err := <-started:
			started <- err
			if err != nil {
				return nil
			}
		default:
		}
	}
}

func TestWarningOfUnusedEncryptionKey(t *testing.T) {
	t.Parallel()
	const key = "a passphrase that only this test knows"
	tests := map[string]struct {
		variable, option string
		want             bool
	}{
		"unused":  {variable: key, want: true},
		"used":    {variable: key, option: "encryption_key {env.DGATE_ENCRYPTION_KEY}"},
		"not set": {},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, "{\nadmin {$ADMIN_ADDR}\ndgate {\n"+tt.option+"\n}\n}\n")
			c.Setenv("DGATE_ENCRYPTION_KEY", tt.variable)
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			if err := c.AwaitLog("serving initial configuration"); err != nil {
				t.Fatal(err)
			}

			if got := strings.Contains(c.Log(), "unused-encryption-key"); got != tt.want {
				t.Errorf("warned: %t", got)
			}
			if strings.Contains(c.Log(), key) {
				t.Error("the log has the key")
			}
		})
	}
}

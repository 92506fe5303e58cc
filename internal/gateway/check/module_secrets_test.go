package check

import (
	"context"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// plainSealer is a [change.Sealer] that does not encrypt.
type plainSealer struct{}

func (plainSealer) Seal(_ context.Context, _ resource.Key, _, plain string) (string, error) {
	return "sealed:" + plain, nil
}

func (plainSealer) Open(_ resource.Key, _, sealed string) (string, error) {
	return strings.TrimPrefix(sealed, "sealed:"), nil
}

func TestWarnsOfTopLevelSecret(t *testing.T) {
	secret := func(namespace, value string) change.Change {
		return change.Change{Object: &resource.Secret{Name: "KEY", Namespace: namespace, Data: value}}
	}
	module := func(code string) change.Change { return gatewaytest.Module("m", code) }
	const reads = `const key = process.env.KEY ?? "dev"; export default { fetch: () => new Response(key) }`
	type changes = []change.Change

	for name, tt := range map[string]struct {
		stored, changes changes
		warns           bool
	}{
		"secret first":      {changes{secret("default", "a")}, changes{module(reads)}, true},
		"module first":      {changes{module(reads)}, changes{secret("default", "a")}, true},
		"together":          {nil, changes{module(reads), secret("default", "a")}, true},
		"both change":       {changes{module(reads)}, changes{module(reads + ";"), secret("default", "a")}, true},
		"no secret":         {nil, changes{module(reads)}, false},
		"another namespace": {changes{secret("other", "a")}, changes{module(reads)}, false},
		"another value":     {changes{module(reads), secret("default", "a")}, changes{secret("default", "b")}, false},
		"in a hook": {
			changes{secret("default", "a")},
			changes{module(`const { env } = process; export default { fetch: () => new Response(env.KEY) }`)},
			false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := newFollowingGateway(t, 0)
			w.Sealer = plainSealer{}
			gatewaytest.Apply(t, w, append(gatewaytest.InNamespaces("other"), tt.stored...)...)
			plan, err := w.Plan(t.Context(), tt.changes...)
			if err != nil {
				t.Fatal(err)
			}

			var got []string
			for _, f := range plan.Warnings {
				if f.Rule == lint.TopLevelSecret {
					got = append(got, f.Message)
				}
			}

			if !tt.warns {
				if got != nil {
					t.Errorf("the plan's warnings about secrets = %q, want none", got)
				}
				return
			}

			const want = "module m: m.js:1:25: process.env.KEY is undefined here"
			if len(got) != 1 || !strings.HasPrefix(got[0], want) {
				t.Errorf("the plan's warnings about secrets = %q, want one that begins with %q", got, want)
			}
		})
	}
}

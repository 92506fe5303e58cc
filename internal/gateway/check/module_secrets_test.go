package check

import (
	"context"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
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

func TestRefusesTopLevelSecret(t *testing.T) {
	secret := func(namespace, value string) change.Change {
		return change.Change{Object: &resource.Secret{Name: "KEY", Namespace: namespace, Data: value}}
	}
	module := func(code string) change.Change { return gatewaytest.Module("m", code) }
	const reads = `const key = process.env.KEY ?? "dev"; export default { fetch: () => new Response(key) }`
	type changes = []change.Change

	for name, tt := range map[string]struct {
		stored, changes changes
		refused         bool
	}{
		"secret first":      {changes{secret("default", "a")}, changes{module(reads)}, true},
		"module first":      {changes{module(reads)}, changes{secret("default", "a")}, true},
		"together":          {nil, changes{module(reads), secret("default", "a")}, true},
		"both change":       {changes{module(reads)}, changes{module(reads + ";"), secret("default", "a")}, true},
		"module as it is":   {changes{module(reads)}, changes{module(reads), secret("default", "a")}, true},
		"no secret":         {nil, changes{module(reads)}, false},
		"another namespace": {changes{secret("other", "a")}, changes{module(reads)}, false},
		"another value":     {changes{module(reads), secret("default", "a")}, changes{secret("default", "b")}, false},
		"both as they are": {
			changes{module(reads), secret("default", "a")}, changes{module(reads), secret("default", "a")}, false,
		},
		"in a hook": {
			changes{secret("default", "a")},
			changes{module(`const { env } = process; export default { fetch: () => new Response(env.KEY) }`)},
			false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := newFollowingGateway(t, 0)
			w.Sealer = plainSealer{}
			stored := append(gatewaytest.InNamespaces("other"), tt.stored...)
			if _, err := w.Apply(change.WithDefectsAccepted(t.Context()), stored...); err != nil {
				t.Fatal(err)
			}
			_, err := w.Plan(t.Context(), tt.changes...)

			const problem = "m.js:1:25: process.env.KEY is undefined here"
			switch {
			case !tt.refused && err != nil:
				t.Errorf("Plan = %v, want no error", err)
			case tt.refused && (err == nil || strings.Count(err.Error(), problem) != 1):
				t.Errorf("Plan = %v, want an error that says %q once", err, problem)
			}
		})
	}
}

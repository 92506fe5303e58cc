package state

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

func init() {
	policyinfo.Register(policyinfo.Entry{
		Policy: policyinfo.Policy{Name: "extended"}, Traits: func(options json.RawMessage) policyinfo.Traits {
			if string(options) == `{"new":true}` {
				return policyinfo.Traits{Level: LevelAccess}
			}
			return policyinfo.Traits{}
		},
	})
}

// A command has the same level at the proposer, at the leader, and inside a candidate.
func TestLevelFromRegistry(t *testing.T) {
	for name, tt := range map[string]struct {
		obj  resource.Object
		want int
	}{
		"field names as values": {&resource.Namespace{Name: "use", Tags: []string{"strictPaths"}}, 1},
		"a new field":           {&resource.Namespace{Name: "n", StrictPaths: true}, LevelAccess},
		"its name in options": {
			&resource.Namespace{Name: "n", Use: []byte(`[{"extended":{"strictPaths":true}}]`)}, LevelUse,
		},
		"a new option": {
			&resource.Namespace{Name: "n", Use: []byte(`[{"ip":{}},{"extended":{"new":true}}]`)}, LevelAccess,
		},
		"a new option on a service": {
			&resource.Service{
				Name: "s", Namespace: "n", URLs: []string{"http://up"}, Use: []byte(`[{"extended":{"new":true}}]`),
			},
			LevelAccess,
		},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := &Command{Ops: []Op{put(t, tt.obj)}}
			entry, err := cmd.Encode()
			if err != nil {
				t.Fatal(err)
			}

			decoded, err := Decode(entry)
			if err != nil {
				t.Fatal(err)
			}
			if cmd.Level() != tt.want || decoded.Level() != tt.want {
				t.Errorf("level %d, decoded %d, want %d", cmd.Level(), decoded.Level(), tt.want)
			}

			record, _ := json.Marshal(candidate.Record{Command: entry})
			got, want := levelOfData(
				resource.Key{Kind: Candidate}, record,
			), max(
				tt.want, LevelCandidates,
			)
			if got != want {
				t.Errorf("as a candidate: level %d, want %d", got, want)
			}
		})
	}
}

func TestRegistryLevelsAreSupported(t *testing.T) {
	for _, kind := range resource.AllKinds {
		level := kind.Level
		for _, f := range kind.Fields {
			level = max(level, f.Level)
		}
		if level > FeatureLevel {
			t.Errorf("%s needs level %d: raise FeatureLevel", kind.Name, level)
		}
	}
}

func BenchmarkLevel(b *testing.B) {
	for name, use := range map[string]string{
		"plain": "", "policies": `,"use":[{"key-auth":{}},{"rate-limit":{"limit":10}}]`,
	} {
		data := fmt.Appendf(
			nil, `{"name":"r","paths":["/r/{id}"],"methods":["GET"],"service":"s","namespace":"default"%s}`, use,
		)
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				levelOfData(resource.Key{Kind: "route"}, data)
			}
		})
	}
}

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
		Name: "extended",
		Traits: func(options json.RawMessage) policyinfo.Traits {
			if string(options) == `{"new":true}` {
				return policyinfo.Traits{Level: FeatureLevel}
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
		"no steps":      {&resource.Namespace{Name: "use"}, BaseLevel},
		"an old option": {&resource.Namespace{Name: "n", Use: []byte(`[{"extended":{"old":true}}]`)}, BaseLevel},
		"a new option": {
			&resource.Namespace{Name: "n", Use: []byte(`[{"ip":{}},{"extended":{"new":true}}]`)}, FeatureLevel,
		},
		"a new option on a service": {
			&resource.Service{
				Name: "s", Namespace: "n", URLs: []string{"http://up"}, Use: []byte(`[{"extended":{"new":true}}]`),
			},
			FeatureLevel,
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
			if got := levelOfData(resource.Key{Kind: Candidate}, record); got != tt.want {
				t.Errorf("as a candidate: level %d, want %d", got, tt.want)
			}
		})
	}
}

// A gate lives for one release, so its level is that of the release in progress.
func TestRegistryHasOnlyTheOpenLevel(t *testing.T) {
	check := func(name string, level int) {
		if level != 0 && level != FeatureLevel {
			t.Errorf("%s needs level %d, want none or %d", name, level, FeatureLevel)
		}
	}
	for _, kind := range resource.AllKinds {
		check(kind.Name, kind.Level)
		for _, f := range kind.Fields {
			check(kind.Name+"."+f.Name, f.Level)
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

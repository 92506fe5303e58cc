package resource

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// What changes in a list of policies is told by step and option.
func TestDifferencesOfUse(t *testing.T) {
	tests := map[string]struct {
		before, after string
		want          []string
	}{
		"an option": {
			`[{"ip":{}},{"cache":{"ttl":"1m"}}]`,
			`[{"ip":{}},{"cache":{"ttl":"2m"}}]`,
			[]string{`use[1].cache.ttl "1m" "2m"`},
		},
		"an option more":   {`[{"cache":{}}]`, `[{"cache":{"ttl":"2m"}}]`, []string{`use[0].cache.ttl null "2m"`}},
		"an order":         {`[{"cache":{"a":1,"b":2}}]`, `[{"cache":{"b":2,"a":1}}]`, []string{"use  "}},
		"a condition less": {`[{"cache":{},"when":"x"}]`, `[{"cache":{}}]`, []string{`use[0].when "x" null`}},
		"a text":           {`[{"rewrite":"/a"}]`, `[{"rewrite":"/b"}]`, []string{`use[0].rewrite "/a" "/b"`}},
		"a step before":    {`[{"cache":{}}]`, `[{"ip":{}},{"cache":{}}]`, []string{`use[0].ip null {}`}},
		"a step less": {
			`[{"ip":{}},{"cors":{}},{"cache":{}}]`, `[{"ip":{}},{"cache":{}}]`, []string{`use[1].cors {} null`},
		},
		"the first": {`null`, `[{"ip":{}}]`, []string{`use[0].ip null {}`}},
		"a schema": {
			`[{"validate":{"body":{"a":1}}}]`,
			`[{"validate":{"body":{"a":2}}}]`,
			[]string{`use[0].validate.body {"a":1} {"a":2}`},
		},
		"options of modules": {
			`[{"module":"m","options":{"a":1}}]`,
			`[{"module":"m","options":{"a":"1"}}]`,
			[]string{`use[0].options.a  `},
		},
		"a module more": {
			`[]`, `[{"module":"m","options":{"a":1}}]`, []string{`use[0].module null "m"`, `use[0].options  `},
		},
		"directives": {`[{"caddy":"basic_auth x"}]`, `[{"caddy":"basic_auth y"}]`, []string{`use[0].caddy  `}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			all, err := Differences(&Route{Use: json.RawMessage(tt.before)}, &Route{Use: json.RawMessage(tt.after)})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, d := range all {
				got = append(got, fmt.Sprintf("%s %s %s", d.Field, string(d.Old), string(d.New)))
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestDifferencesOfBundles(t *testing.T) {
	bundle := func(script, source string) *Module {
		m := &sourcemap.Map{Sources: []string{"node_modules/a/index.js"}, Mappings: script}
		if source != "" {
			m.Embed("main.ts", source+"\n")
		}
		return &Module{Payload: []byte(script + "\n" + m.Comment())}
	}

	for name, tt := range map[string]struct {
		before, after *Module
		want          string
	}{
		"source changed":     {bundle("js1", "ts1"), bundle("js2", "ts2"), "-ts1\n+ts2\n"},
		"package changed":    {bundle("js1", "ts"), bundle("js2", "ts"), "-js1\n+js2\n"},
		"no embedded source": {bundle("js1", ""), bundle("js2", ""), "-js1\n+js2\n"},
		"first import":       {&Module{Payload: []byte("ts1\n")}, bundle("js", "ts2"), "-ts1\n+ts2\n"},
	} {
		all, err := Differences(tt.before, tt.after)
		want := "@@ -1,1 +1,1 @@\n" + tt.want
		switch {
		case err != nil:
			t.Errorf("%s: Differences failed: %v", name, err)
		case len(all) != 1:
			t.Errorf("%s: Differences = %+v, want exactly one", name, all)
		case all[0].Lines != want:
			t.Errorf("%s: the differing lines are %q, want %q", name, all[0].Lines, want)
		}
	}
}

func TestDifferencesOfLimits(t *testing.T) {
	before, after := json.RawMessage(`{"cpu":"1s"}`), json.RawMessage(`{"cpu":"2s"}`)
	all, err := Differences(&Module{Limits: before}, &Module{Limits: after})
	if diff := cmp.Diff([]Difference{{Field: "limits", Old: before, New: after}}, all); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

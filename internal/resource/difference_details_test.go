package resource

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func detailsText(t *testing.T, compare Comparer, before, after Object) string {
	t.Helper()
	all, err := compare(before, after)
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, d := range all {
		fmt.Fprintf(&text, "%s %s %s %s\n", d.Field, string(d.Old), string(d.New), d.Lines)
	}
	return text.String()
}

// Each step is added, changed and removed. Its plan must have the value SHOWN, and never the value HIDDEN.
func TestDetailsMaskOnlyCredentials(t *testing.T) {
	t.Parallel()
	for _, step := range []string{
		`{"caddy":"redir /auth https://auth.test/SHOWN?token=HIDDEN"}`,
		`{"caddy":"redir * https://ada:HIDDEN@a.test/?next=SHOWN"}`,
		`{"caddy":"redir * https://a.test/?sig=HIDDEN&next=SHOWN"}`,
		`{"caddy":"request_header +X-Api-Key HIDDEN\nheader X-Frame-Options SHOWN"}`,
		`{"caddy":"request_header Authorization \"Bearer {http.vars.SHOWN}\""}`,
		`{"caddy":"header Access-Control-Allow-Credentials SHOWN"}`,
		`{"caddy":"header Access-Control-Allow-Headers \"Authorization, SHOWN\""}`,
		`{"caddy":"basic_auth {\n ada HIDDEN\n}\nrespond \"no token SHOWN\" 401"}`,
		`{"caddy":"map {header.X-Key} {who} {\n HIDDEN ada\n}\nrespond SHOWN"}`,
		`{"caddy":"forward_auth a:80 {\n uri /SHOWN\n header_up X-Secret HIDDEN\n}"}`,
		`{"caddy":"respond SHOWN","when":"{header.X-Token} == 'HIDDEN'"}`,
		`{"module":"m","options":{"tokenUrl":"SHOWN","db":{"password":"HIDDEN"},"keys":{"HIDDEN":"ada"}}}`,
		`{"module":"m","options":{"hook":"https://a.test/SHOWN/HIDDEN0123456789abcdef","as":"Bearer HIDDEN"}}`,
		`{"auth":{"any":[{"jwt":{"secret":"SHOWN"}},{"authenticate":{"options":{"apiKeys":["HIDDEN"]}}}]}}`,
		`{"key-auth":{"key_header":"SHOWN"}}`,
		`{"headers":{"request_set":{"X-Mode":"SHOWN","Authorization":"HIDDEN"}}}`,
		`{"redirect":{"host":"auth.test","path":"/SHOWN"}}`,
	} {
		edited := strings.NewReplacer("SHOWN", "other", "HIDDEN", "HIDDENx").Replace(step)
		with, other := &Route{Use: json.RawMessage("[" + step + "]")}, &Route{Use: json.RawMessage("[" + edited + "]")}
		comparers := []Comparer{DetailedDifferences}
		if strings.HasPrefix(step, `{"headers"`) {
			comparers = append(comparers, Differences)
		}

		for _, compare := range comparers {
			for _, pair := range [][2]*Route{{{}, with}, {with, other}, {with, {}}} {
				got := detailsText(t, compare, pair[0], pair[1])
				if !strings.Contains(got, "SHOWN") || strings.Contains(got, "HIDDEN") {
					t.Errorf("the plan for %s is\n%s\nwant SHOWN visible and HIDDEN masked", step, got)
				}
			}
		}
	}
}

func TestDetailsOfFields(t *testing.T) {
	t.Parallel()
	proxy := func(n int) Object {
		format := `{"headers":{"request":{"set":{"X-Key":["%d"]}}},"health_checks":{"passive":{"max_fails":%[1]d}}}`
		return &Service{Proxy: fmt.Appendf(nil, format, n)}
	}

	split := func(n int) Object {
		return &Route{Split: fmt.Appendf(nil, `[{"service":"a","weight":9},{"service":"b","weight":%d}]`, n)}
	}
	for want, pair := range map[string][2]Object{
		`proxy.headers.request.set.X-Key "**redacted**" "**redacted**" ` +
			"\nproxy.health_checks.passive.max_fails 1 2": {proxy(1), proxy(2)},
		"split[1].weight 1 2":           {split(1), split(2)},
		"data":                          {&Secret{Data: "a"}, &Secret{Data: "b"}},
		"hash":                          {&APIKey{Hash: "a"}, &APIKey{Hash: "b"}},
		"payload   @@ -0,0 +1,1 @@\n+a": {&Module{}, &Module{Payload: []byte("a\n")}},
	} {
		if got := strings.TrimSpace(detailsText(t, DetailedDifferences, pair[0], pair[1])); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

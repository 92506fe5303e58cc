package caddymodule

import (
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestAllowedDomains(t *testing.T) {
	t.Setenv("DGATE_TEST_DOMAIN", "*.example.com")
	t.Setenv("DGATE_TEST_LIST", "a.com, www.a.com")
	t.Setenv("DGATE_TEST_EMPTY", "")
	tests := map[string]struct {
		texts []string
		want  []string // what the error has; none if there is none
	}{
		"all hosts":             {},
		"patterns of each kind": {texts: []string{"a.com", "*.A.com", "api.*", "*mid*", "*", `/^a[0-9]{2}\.com$/`}},
		"from the environment":  {texts: []string{"{env.DGATE_TEST_DOMAIN}"}},
		"a list in a variable":  {texts: []string{"{env.DGATE_TEST_LIST}", "b.com"}},
		"an empty variable": {
			[]string{"a.com", "{env.DGATE_TEST_EMPTY}"},
			[]string{"allowed_domains: ", "placeholder {env.DGATE_TEST_EMPTY} is empty"},
		},
		"two mistakes": {
			[]string{"a.com/x", "a.com", "/(/"},
			[]string{
				`allowed_domains: "a.com/x" must be a host name`,
				`allowed_domains: "/(/" must be a regular expression between slashes: missing closing )`,
			},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			patterns, err := parseAllowedDomains(tt.texts, zap.NewNop())
			if tt.want == nil {
				if err != nil || len(patterns) != len(tt.texts)+strings.Count(name, "list") {
					t.Errorf("%d patterns, error %v", len(patterns), err)
				}
				return
			}

			for _, want := range tt.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("error %v, want %s", err, want)
				}
			}
		})
	}
}

func TestAllowedDomainsWarnsInList(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	if _, err := parseAllowedDomains([]string{"a.com,.b.com"}, zap.New(core)); err != nil ||
		logs.FilterMessageSnippet(": .b.com matches nothing").Len() != 1 {
		t.Errorf("error %v, warnings %v", err, logs.All())
	}
	if err := caddy.Validate(&caddy.Config{
		AppsRaw: caddy.ModuleMap{"dgate": []byte(`{"storage": "memory", "allowed_domains": ["a.com,.b.com"]}`)},
	}); err != nil {
		t.Error(err)
	}
}

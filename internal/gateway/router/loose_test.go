package router

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func init() {
	policyinfo.Register(policyinfo.Entry{
		Name: "caddy",
		Traits: func(options json.RawMessage) policyinfo.Traits {
			if strings.Contains(string(options), "request_body") {
				return policyinfo.Traits{Guard: policyinfo.NoGuard}
			}
			return policyinfo.Traits{}
		},
	})
}

func TestWhereLooseSpellingsCount(t *testing.T) {
	const spellings = "/Docs /docs/ /docs;v=1"
	tests := map[string]struct {
		routes []string
		want   map[string]string // result -> requests
	}{
		"only validation": {
			routes: []string{"docs * /docs check"},
			want:   map[string]string{"400": spellings},
		},
		"only a limit on the body": {
			routes: []string{"docs * /docs body"},
			want:   map[string]string{"400": spellings},
		},
		"no steps": {
			routes: []string{"docs * /docs"},
			want:   map[string]string{"open": spellings + " //docs"},
		},
		"a module, which may be a guard": {
			routes: []string{"docs * /docs module"},
			want:   map[string]string{"400": spellings},
		},
		"validation, and a guard elsewhere": {
			routes: []string{"docs * /docs check", "admin * /admin key"},
			want:   map[string]string{"400": spellings},
		},
		"a limit on the body, and a guard elsewhere": {
			routes: []string{"docs * /docs body", "admin * /admin key"},
			want:   map[string]string{"400": spellings + " //docs /Admin"},
		},
		"no steps, and a guard elsewhere": {
			routes: []string{"docs * /docs", "upper * /DOCS", "admin * /admin key"},
			want:   map[string]string{"open": spellings, "docs": "/docs", "upper": "/DOCS"},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			rt := New(guardedRoutes(t, append(tt.routes, "open * /*")...), nil, nil)
			for want, requests := range tt.want {
				for request := range strings.FieldsSeq(requests) {
					if got := routeOrStatus(t, rt, request); got != want {
						t.Errorf("%s: got %s, want %s", request, got, want)
					}
				}
			}
		})
	}
}

func TestLooseSpellingsForAnotherApplication(t *testing.T) {
	const spellings = "/Docs /docs/ /docs;v=1"
	tests := map[string]struct {
		routes []string
		want   map[string]string // result -> requests
	}{
		"validation": {
			routes: []string{"docs * /docs check", "open * /*"},
			want:   map[string]string{"open": spellings, "400": "//docs"},
		},
		"a limit on the body of a subtree": {
			routes: []string{"docs * /docs/* body", "open * /*"},
			want:   map[string]string{"open": "/docs /Docs/a"},
		},
		"a guard": {
			routes: []string{"docs * /docs key", "open * /*"},
			want:   map[string]string{"400": spellings},
		},
		"validation under denyByDefault": {
			routes: []string{"docs * /docs check public", "open * /* public"},
			want:   map[string]string{"400": spellings},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			routes := guardedRoutes(t, tt.routes...)
			for application, route := range routes {
				route.Destinations = []resource.Destination{{Application: application}}
			}

			rt := New(routes, nil, nil)
			for want, requests := range tt.want {
				for request := range strings.FieldsSeq(requests) {
					if got := routeOrStatus(t, rt, request); got != want {
						t.Errorf("%s: got %s, want %s", request, got, want)
					}
				}
			}
		})
	}
}

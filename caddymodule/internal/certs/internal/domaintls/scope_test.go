package domaintls_test

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
)

// What an issuer refuses holds for all names that it means, and for as long as it says. The problems are
// those of Boulder, the software of Let's Encrypt.
func TestScopeOf(t *testing.T) {
	t.Parallel()
	tests := []struct{ name, problem, want string }{
		{
			"a.b.example.co.uk",
			`too many certificates (50) already issued for "example.co.uk" in the last 168h0m0s, retry after 2030-01-02 03:04:05 UTC: see https://letsencrypt.org/docs/rate-limits/`,
			"*.example.co.uk",
		},
		{
			"example.com",
			`too many certificates (50) already issued for "example.com" in the last 168h0m0s, retry after 2030-01-02 03:04:05 UTC`,
			"*.example.com",
		},
		{
			"a.example.com",
			"too many certificates (5) already issued for this exact set of identifiers in the last 168h0m0s, retry after 2030-01-02 03:04:05 UTC",
			"a.example.com",
		},
		{
			"example.com",
			`too many failed authorizations (5) for "example.com" in the last 1h0m0s, retry after 2030-01-02 03:04:05 UTC`,
			"example.com",
		},
		{
			"a.example.com",
			"too many new orders (300) from this account in the last 3h0m0s, retry after 2030-01-02 03:04:05 UTC",
			"*",
		},
		{
			"a.example.com",
			"too many new registrations (10) from this IP address in the last 3h0m0s, retry after 2030-01-02T03:04:05Z",
			"*",
		},
		{
			"a.example.com",
			"Your account is temporarily prevented from requesting certificates for a.example.com and possibly others.",
			"a.example.com",
		},
		{"a.example.com", "slow down", "*.example.com"},
		{"127.0.0.1", "slow down", "127.0.0.1"},
	}

	for _, tt := range tests {
		if got := domaintls.ScopeOf(tt.name, domaintls.RateLimited, tt.problem); got != tt.want {
			t.Errorf("%s: %s is about %s, want %s", tt.name, tt.problem, got, tt.want)
		}
		if got := domaintls.ScopeOf(tt.name, "urn:ietf:params:acme:error:dns", tt.problem); got != tt.name {
			t.Errorf("%s: what is no rate limit is about %s", tt.name, got)
		}
	}
}

func TestLogScopes(t *testing.T) {
	t.Parallel()
	now, until := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2030, 1, 5, 3, 4, 5, 0, time.UTC)
	l := domaintls.NewLog()
	l.RecordFailure("*.example.com", now, domaintls.Failure{
		Problem: "too many, retry after 2030-01-05 03:04:05 UTC", Issuers: "le", Version: 7,
	})

	tests := map[string]struct {
		name    string
		at      time.Time
		version uint64
		issuers string
		want    bool
	}{
		"another name":           {"b.example.com", until.Add(-time.Second), 3, "le", true},
		"the domain itself":      {"example.com", now, 7, "le", true},
		"when its time has come": {"b.example.com", until, 3, "le", false},
		"a changed domain":       {"b.example.com", now, 8, "le", false},
		"another issuer":         {"b.example.com", now, 3, "zerossl", false},
		"another domain":         {"example.net", now, 3, "le", false},
	}

	for name, tt := range tests {
		if _, waits := l.InBackoff(tt.name, tt.at, tt.version, tt.issuers); waits != tt.want {
			t.Errorf("%s waits: %v", name, waits)
		}
	}

	if all := l.All(); len(all) != 0 {
		t.Errorf("there are names: %v", all)
	}
	l.ForgetOldFailures(until.Add(time.Hour))
	if _, ok := l.Get("*.example.com"); !ok {
		t.Error("the failure is forgotten too early")
	}

	l.ForgetOldFailures(until.Add(25 * time.Hour))
	if _, ok := l.Get("*.example.com"); ok {
		t.Error("the failure does not end")
	}
}

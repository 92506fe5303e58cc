package handlers

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Claims within others are named in the same way wherever a claim is: to pass, in headers, placeholders and conditions.
func TestClaimNames(t *testing.T) {
	key := newKey(t)
	roles := func(all ...string) map[string]any { return map[string]any{"roles": all} }
	claims := map[string]any{
		"exp": time.Now().Add(time.Hour).Unix(), "sub": "ada", "role": []string{"staff", "suspended"},
		"teams": []int{7, 8}, "title": "not suspended", "scope": "read write",
		"realm_access":              roles("admin", "user"),
		"resource_access":           map[string]any{"shop": roles("seller"), "my.shop/web": roles("buyer")},
		"https://shop.test/roles":   []string{"own"},
		"https://shop.test/profile": map[string]any{"level": 7},
		"a.b":                       "exactly", "a": map[string]any{"b": "within", "c": map[string]any{"d": true}},
	}

	text := sign(t, jose.ES256, key, "", claims)
	pass := func(t *testing.T, claim string, required map[string]string, then ...resource.Step) (int, http.Header) {
		t.Helper()
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Authorization", "Bearer "+text)
		r.Header.Set("X-Claim", "forged")
		options := map[string]any{"key": publicKeyPEM(t, key.Public()), "headers": map[string]string{"X-Claim": claim}}
		if required != nil {
			options["claims"] = required
		}
		return serveSteps(t, r, "", append([]resource.Step{jwtStep(t, options)}, then...)...).Code, r.Header
	}

	tests := map[string]struct {
		claim, has, lacks string
	}{
		"of the realm":               {"realm_access.roles", "admin user", "seller"},
		"of a client":                {"resource_access.shop.roles", "seller", "buyer"},
		"of a client with dots":      {"resource_access.my.shop/web.roles", "buyer", "seller"},
		"its own name has dots":      {"https://shop.test/roles", "own", "admin"},
		"the outer name has dots":    {"https://shop.test/profile.level", "7", "8"},
		"exactly that name is first": {"a.b", "exactly", "within"},
		"three names":                {"a.c.d", "true", "false"},
		"an object":                  {"realm_access", "", "roles"},
		"nothing within a text":      {"sub.roles", "", "ada"},
		"nothing within a list":      {"realm_access.roles.admin", "", "admin"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			options := `"request_header X-Placeholder \"{http.auth.user.` + tt.claim + `}\""`
			status, got := pass(t, tt.claim, nil, resource.Step{Policy: "caddy", Options: json.RawMessage(options)})
			if status != 200 {
				t.Errorf("GET with no required claim = %d, want 200", status)
			}
			if value := got.Get("X-Claim"); value != tt.has {
				t.Errorf("header for the claim %s = %q, want %q", tt.claim, value, tt.has)
			}
			if value := got.Get("X-Placeholder"); value != tt.has {
				t.Errorf("placeholder for the claim %s = %q, want %q", tt.claim, value, tt.has)
			}

			if status, _ := pass(t, tt.claim, map[string]string{tt.claim: tt.lacks}); status != 403 {
				t.Errorf("GET that requires the absent value %s = %d, want 403", tt.lacks, status)
			}

			for has := range strings.FieldsSeq(tt.has) {
				if status, _ := pass(t, tt.claim, map[string]string{tt.claim: has}); status != 200 {
					t.Errorf("GET that requires the present value %s = %d, want 200", has, status)
				}
			}
		})
	}

	for condition, want := range map[string]int{
		"{http.auth.user.realm_access.roles}.contains('admin')":                   403,
		"{http.auth.user.realm_access.roles}.contains('seller')":                  200,
		"!{http.auth.user.resource_access.other.roles}.contains('buyer')":         403, // the token has no such claim
		"{http.auth.user.exp} > {http.auth.user.https://shop.test/profile.level}": 403,
		"int({http.auth.user.exp}) == {http.auth.user.exp}":                       403,
		"{http.auth.user.a.c.d} && method('GET')":                                 403,
		"'shop' in {http.auth.user.resource_access}":                              403,
		"'roles' in {http.auth.user.resource_access}":                             200,
		"!{http.auth.user.a.c.d}":                                                 200,
		"{http.auth.user.a} != null && {http.auth.user.a} != ''":                  403,
		"'own' in {http.auth.user.https://shop.test/roles}":                       403,
		"{http.auth.user.a.c.d} == true":                                          403,
		"{http.auth.user.a.c.d} != true":                                          200,
		"{http.auth.user.a.c.d} == 'true'":                                        403,
		"{http.auth.user.a.c.d} in ['true', 1]":                                   403,
		"{http.auth.user.exp} > 1 && 0.5 < {http.auth.user.exp}":                  403,
		"{http.auth.user.id} in [0, null]":                                        200,
		"{http.auth.user.missing} == false":                                       200,
		"{http.auth.user.missing} < 3":                                            400,
		"{http.auth.user.missing} == null && {header.X-No} == null":               403,

		// A second item does not exempt a user from a rule.
		"{http.auth.user.role} == 'suspended'":                            403,
		"'suspended' == {http.auth.user.role}":                            403,
		"!({http.auth.user.role} != 'suspended')":                         403,
		"{http.auth.user.role} in ['banned', 'suspended']":                403,
		"{http.auth.user.role}.startsWith('susp')":                        403,
		"{http.auth.user.role}.matches('^suspended$')":                    403,
		"{http.auth.user.role} == 'staff suspended'":                      403,
		"{http.auth.user.teams} == 8 && {http.auth.user.role} == 'staff'": 403,
		"{http.auth.user.missing} == '' && {http.auth.user.teams} == '7'": 403,
		"{http.auth.user.role} != 'staff'":                                403,
		"!({http.auth.user.role} == 'staff')":                             403,
		"{http.auth.user.role} == 'banned'":                               200,
		"{http.auth.user.scope} == 'read'":                                200,
		"'read' in {http.auth.user.scope}":                                403,
		"{http.auth.user.title} == 'suspended'":                           200,
		"!{http.auth.user.role}.startsWith('staff')":                      200,
	} {
		if status, _ := pass(t, "sub", nil, resource.Step{
			Policy: "caddy", Options: json.RawMessage(`"error 403"`), When: condition,
		}); status != want {
			t.Errorf("GET with error 403 when %s = %d, want %d", condition, status, want)
		}
	}
}

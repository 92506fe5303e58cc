package node

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Values from testdata/formats/policies.yaml.
const (
	storedKey        = "fixture-key-valid"
	storedAdminToken = "fixture-token-that-reads-the-shop-namespace"
	storedJWTSecret  = "fixture-secret-that-signs-the-tokens"
	storedQuota      = 5
)

// storedQuotaUsed is the number of requests that a fixture has counted against storedQuota.
const storedQuotaUsed = 3

// get requests a path of the site with pairs of header name and value, and checks the status. It returns
// the response with its headers.
func (s *stored) get(path string, status int, header ...string) string {
	s.t.Helper()
	req := harness.Request{URL: s.Site + path, Header: http.Header{}}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	got, err := harness.Do(s.t.Context(), req)
	s.must(err)
	if got.Status != status {
		s.t.Errorf("GET %s %q: want status %d, got %s", path, header, status, got)
	}
	return got.String()
}

func (s *stored) checkContains(response, want string) {
	s.t.Helper()
	if !strings.Contains(response, want) {
		s.t.Errorf("want %s in %s", want, response)
	}
}

// checkPolicies checks that the stored policies take effect. The policies mirror and oidc need a server at
// a stored address, so only their options are compared, with answers.json.
func (s *stored) checkPolicies() {
	s.get("/cache", 200)
	s.checkContains(s.get("/cache", 200), "; hit")
	s.checkContains(s.get("/caddy", 200), "X-Directive: ran")
	s.checkContains(
		s.get("/cors", 200, "Origin", "https://shop.example"), "Access-Control-Allow-Origin: https://shop.example",
	)

	s.get("/ip", 403)
	s.get("/when?guard=on", 403)
	s.get("/when?guard=off", 200)
	s.get("/validate?page=1", 200)
	s.get("/validate?page=one", 400)
	s.get("/jwt", 401)
	s.get("/jwt", 403, "Authorization", s.bearer("guest"))
	s.checkContains(s.get("/jwt", 200, "Authorization", s.bearer("admin")), `"user":"grace"`)
}

// bearer returns an Authorization header with a JWT that is signed with the stored secret.
func (s *stored) bearer(role string) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(storedJWTSecret)}, nil)
	s.must(err)
	claims := map[string]any{"sub": "grace", "aud": "shop", "role": role, "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	s.must(err)
	return "Bearer " + token
}

// checkKeys checks that API keys and admin tokens grant what they did, and no more.
func (s *stored) checkKeys() {
	s.checkContains(s.get("/key-auth", 200, "X-API-Key", storedKey), `{"user":"ada","data":{"customer":42}}`)
	s.get("/key-auth", 401)
	s.get("/key-auth", 401, "X-API-Key", "fixture-key-expired")
	s.get("/key-auth", 401, "X-API-Key", "fixture-key-revoked")
	s.get("/key-auth", 403, "X-API-Key", "fixture-key-free-plan")
	s.get("/dgate/api/v1/route/shop/shop", 200, "Authorization", "Bearer "+storedAdminToken)
	s.get("/dgate/api/v1/route/default/hello", 403, "Authorization", "Bearer "+storedAdminToken)
}

// checkHistory restores a secret from the stored history. This must be the test's first change, because a
// change drops the transactions that are older than 90 days.
func (s *stored) checkHistory() {
	s.checkContains(s.get("/hello", 200), `"secret":"rotated"`)
	s.run("dgate-cli", "rollback", "secret", "greeting")
	s.checkContains(s.get("/hello", 200), `"secret":"open-sesame"`)
}

// checkCandidate checks that the stored canary, which adds key-auth to a route, serves and can be promoted.
func (s *stored) checkCandidate() {
	s.must(harness.Await(func() error { // a node compiles the candidate in the background
		got, err := harness.Get(s.Site + "/canary")
		if err == nil && got.Status != 401 {
			err = fmt.Errorf("the canary does not serve: %s", got)
		}
		return err
	}))

	s.run("dgate-cli", "candidate", "promote")
	route, err := harness.Get(s.Admin + "/dgate/api/v1/route/default/canary")
	s.must(err)
	s.checkContains(route.Body, `"key-auth"`)
	s.get("/canary", 401)
	s.get("/canary", 200, "X-API-Key", storedKey)
}

// checkQuota checks that exactly the unused part of the quota is left.
func (s *stored) checkQuota() {
	for range storedQuota - storedQuotaUsed {
		s.get("/quota", 200, "X-API-Key", storedKey)
	}
	s.get("/quota", 429, "X-API-Key", storedKey)
}

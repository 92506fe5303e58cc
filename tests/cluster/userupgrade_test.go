//go:build cluster

package cluster

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const userSecret = "the-secret-that-signs-the-tokens-of-users"

// askAs sends a request for a user of the issuer staff.
func (n *node) askAs(t *testing.T, user, method, path, body string) *harness.Answer {
	t.Helper()
	encode := base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"HS256"}`)) + "." +
		encode(fmt.Appendf(nil, `{"iss":"staff","sub":%q,"exp":9999999999}`, user))
	mac := hmac.New(sha256.New, []byte(userSecret))
	mac.Write([]byte(token))

	got, err := harness.Do(t.Context(), harness.Request{
		Method: method, URL: n.Site + path, Body: strings.NewReader(body), Header: http.Header{
			"Authorization": {"Bearer " + token + "." + encode(mac.Sum(nil))}, "Content-Type": {"application/json"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	return got
}

// TestMixedVersionsKnowUsers keeps a user's monthly count and stored responses through a rolling upgrade.
func TestMixedVersionsKnowUsers(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(body)
	}))
	t.Cleanup(provider.Close)

	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}
	c.start()
	type fields = map[string]any

	route := func(name string, step fields) {
		c.put("route/default/"+name, fields{
			"paths": []string{"/" + name + "/*"}, "methods": []string{"*"}, "service": "provider",
			"use": []fields{{"jwt": fields{"secret": "users", "issuer": "staff"}}, step},
		})
	}

	c.put("secret/default/users", fields{"data": userSecret})
	c.put("service/default/provider", fields{"urls": []string{provider.URL}})
	route("v1", fields{"llm": fields{}})
	route("quota", fields{"rate-limit": fields{"limit": quotaLimit, "window": "month"}})

	left, stored := quotaLimit, 0
	shared := func() {
		t.Helper()
		for _, n := range append(c.nodes[:3:3], c.nodes[0]) {
			c.must(await(harness.Patience, func() error {
				got := n.askAs(t, "ada", http.MethodGet, "/quota/a", "")
				left--
				if !strings.Contains(got.Header.Get("RateLimit"), fmt.Sprintf(";r=%d;", left)) {
					return fmt.Errorf("%s: want %d left, got %s", n.name, left, got)
				}
				return nil
			}))

			c.awaitOwner(t, n, stored)
			body := fmt.Sprintf(`{"model":"m","object":"response","id":"r%d"}`, stored)
			n.askAs(t, "ada", http.MethodPost, "/v1/responses", body)
			stored++
		}
	}

	shared()
	for _, n := range c.nodes {
		c.must(n.Stop())
		n.Program = ""
		c.must(n.start())
		c.awaitComplete(3)
		shared()
	}

	c.awaitRaisedLevel()
	shared()
}

// awaitOwner waits until a node lets only ada use each of the stored responses.
func (c *cluster) awaitOwner(t *testing.T, n *node, stored int) {
	t.Helper()
	for i := range stored {
		c.must(await(harness.Patience, func() error {
			body := fmt.Sprintf(`{"model":"m","previous_response_id":"r%d"}`, i)
			got := [...]int{
				n.askAs(t, "bob", http.MethodPost, "/v1/responses", body).Status,
				n.askAs(t, "ada", http.MethodPost, "/v1/responses", body).Status,
				n.askAs(t, "ada", http.MethodGet, fmt.Sprint("/v1/responses/r", i), "").Status,
			}
			if want := [...]int{403, 200, 200}; got != want {
				return fmt.Errorf("%s, response %d: got %v, want %v", n.name, i, got, want)
			}
			return nil
		}))
	}
}

package signedurl

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/policy/policytest"
)

const key = "correct-horse-battery-staple"

// link returns a signed URL for the user ada. bound is appended to the signed message.
func link(lifetime time.Duration, bound string) string {
	url := fmt.Sprintf("/files/a.pdf?user=ada&expires=%d", time.Now().Add(lifetime).Unix())
	return url + "&signature=" + Sign(key, url+bound)
}

func serve(t *testing.T, options, url string) policytest.Result {
	t.Helper()
	handler, err := policytest.Load(t, "signed-url", options, policytest.Secrets{"key": key, "short": "abc"})
	if err != nil {
		t.Fatal(err)
	}
	return policytest.Serve(httptest.NewRequest(http.MethodGet, url, nil), handler) // from 192.0.2.1
}

func TestValidURL(t *testing.T) {
	url := link(time.Hour, " 192.0.2.1")
	result := serve(t, `{"secret": "key", "bind_ip": true}`, url)
	if result.Code != http.StatusOK {
		t.Fatalf("status %d: %s", result.Code, result.Reason)
	}
	if want, _, _ := strings.Cut(url, "&signature="); result.Upstream.URL.String() != want {
		t.Errorf("the upstream got %s, want %s", result.Upstream.URL, want)
	}
	if got := result.Placeholders.ReplaceAll("{http.auth.user.id} {http.dgate.signed_url}", ""); got != "ada valid" {
		t.Errorf("user and log field: %q", got)
	}

	if want := map[string]uint64{"signed_url_checks_total/valid": 1}; !maps.Equal(result.Counts, want) {
		t.Errorf("counted %v, want %v", result.Counts, want)
	}
}

func TestRejectedURLs(t *testing.T) {
	const plain, wrong = `{"secret": "key"}`, "403 the signature is missing or wrong"
	valid := link(time.Hour, "")
	for name, tt := range map[string]struct{ options, url, want string }{
		"unsigned":        {plain, "/files/a.pdf", wrong},
		"other path":      {plain, strings.Replace(valid, "a.pdf", "b.pdf", 1), wrong},
		"other user":      {plain, strings.Replace(valid, "user=ada", "user=bob", 1), wrong},
		"added parameter": {plain, valid + "&user=bob", wrong},
		"other address":   {`{"secret": "key", "bind_ip": true}`, link(time.Hour, " 192.0.2.2"), wrong},
		"no expiry":       {plain, "/a?b&signature=" + Sign(key, "/a?b"), "403 expires is not a Unix time"},
		"expired":         {plain, link(-time.Hour, ""), "403 the URL has expired"},
		"long lifetime": {
			`{"secret": "key", "max_lifetime": "5m"}`, valid, "403 the URL is valid for longer than max_lifetime",
		},
		"short key":   {`{"secret": "short"}`, valid, "503 the secret short must have 16 characters or more"},
		"missing key": {`{"secret": "other"}`, valid, "503 there is no secret other in the namespace default"},
	} {
		result := serve(t, tt.options, tt.url)
		if got := fmt.Sprint(result.Code, " ", result.Reason); got != tt.want || result.Upstream != nil {
			t.Errorf("%s: got %q, want %q; forwarded: %t", name, got, tt.want, result.Upstream != nil)
		}
	}
}

func TestInvalidOptions(t *testing.T) {
	for options, want := range map[string]string{
		`{}`: "signed-url.secret is required",
		`{"secret": "key", "max_lifetime": "5s"}`: "signed-url.max_lifetime must be at least 1m, not 5s",
	} {
		if _, err := policytest.Load(t, "signed-url", options, nil); fmt.Sprint(err) != want {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
}

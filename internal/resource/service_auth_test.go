package resource

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"
	"time"
)

func TestServiceResilienceFields(t *testing.T) {
	const secure = `"urls": ["https://a.test"], `
	for members, want := range map[string]string{
		secure + `"retryOn": [503, 429, 503], "totalTimeout": "5s", "discovery": "srv"`:           "",
		secure + `"credential": {"secret": "k", "header": "X-Api-Key"}, "clientCertificate": "c"`: "",
		secure + `"retryOn": [429, 200]`:                             "retryOn[1]",
		secure + `"totalTimeout": "-1s"`:                             "totalTimeout",
		secure + `"discovery": "dns", "discoveryMaxAge": "9s"`:       "discoveryMaxAge",
		secure + `"discoveryMaxAge": "20s"`:                          "discoveryMaxAge",
		secure + `"discovery": "consul"`:                             "discovery",
		secure + `"credential": "planted"`:                           "credential",
		secure + `"credential": {}`:                                  "credential.secret",
		secure + `"credential": {"secret": "Bearer planted"}`:        "credential.secret",
		secure + `"credential": {"secret": "k", "value": "planted"}`: "credential.value",
		secure + `"credential": {"secret": "k", "header": "host"}`:   "credential.header",
		secure + `"clientCertificate": "-----BEGIN planted"`:         "clientCertificate",
		`"urls": ["http://a.test"], "clientCertificate": "c"`:        "clientCertificate",
		`"urls": ["http://192.0.2.1"], "discovery": "dns"`:           "discovery",
		`"urls": ["http://a.test:80"], "discovery": "srv"`:           "urls[0]",
		secure +
			`"discovery": "dns", "proxy": {"load_balancing": {"selection_policy": {"policy": "weighted_round_robin", "weights": [1]}}}`: "proxy.load_balancing.selection_policy.weights",
	} {
		obj, err := DecodeStored(MustKind("service"), []byte(`{"name": "s", "namespace": "default", `+members+`}`))
		if err == nil {
			err = obj.Validate()
		}

		var got []string
		for _, wrong := range FieldErrors(err) {
			got = append(got, wrong.Field)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("a service with %s has errors in the fields %q, want %q: %v", members, got, want, err)
		}
		if err != nil {
			if want == "" {
				t.Errorf("a service with %s is rejected, want it accepted: %v", members, err)
			}
			if strings.Contains(err.Error(), "planted") {
				t.Errorf("the error for %s is %q, want the planted secret left out", members, err)
			}
			continue
		}

		if data, err := Encode(obj); err != nil {
			t.Errorf("Encode with %s = %s, %v, want no error", members, data, err)
		}
	}
}

// A secret is usable however its file was saved, and otherwise its problem is named.
func TestSecretsOfServices(t *testing.T) {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	certificate := func(expiry time.Time) string {
		template := &x509.Certificate{NotAfter: expiry}
		der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}

	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	cert, key := certificate(time.Now().AddDate(1, 0, 0)), string(
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
	)

	uses := SecretUses(&Service{Credential: []byte(`{"secret":"a"}`), ClientCertificate: "b"})
	for _, tc := range []struct {
		use         int
		value, want string
	}{
		{0, "two\nlines", "must have one line"},
		{1, cert + key, ""},
		{1, key + cert, ""},
		{1, "\ufeff" + strings.ReplaceAll(cert+key, "\n", "\r\n"), ""},
		{1, strings.TrimSpace(cert) + key, ""},
		{1, base64.StdEncoding.EncodeToString([]byte(cert + key)), ""},
		{1, cert, "must have a private key"},
		{1, key, "must have a certificate"},
		{1, "no PEM", "must be PEM"},
		{
			1,
			certificate(time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)) + key,
			"has a certificate that expired on 2020-01-01",
		},
	} {
		got := uses[tc.use].DescribeValueProblem(tc.value)
		if !strings.HasPrefix(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("DescribeValueProblem(%q) = %q, want %q", tc.value, got, tc.want)
		}
	}

	if got, err := (Credential{}).HeaderValue("\ufefftoken\r\n"); got != "Bearer token" {
		t.Errorf("HeaderValue of a token with a BOM and CRLF = %q, %v, want 'Bearer token'", got, err)
	}
}

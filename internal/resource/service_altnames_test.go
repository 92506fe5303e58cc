package resource

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestSubjectAltNames(t *testing.T) {
	for fields, want := range map[string]string{
		`"subjectAltNames": ["*.a.test", "a", "spiffe://a.test/ns/b", "urn:a:b"]`: "",

		`"subjectAltNames": ["a", ""]`:                "subjectAltNames[1]",
		`"subjectAltNames": ["a.test:443"]`:           "must be a DNS name",
		`"subjectAltNames": ["spiffe://"]`:            "must be a DNS name",
		`"subjectAltNames": ["spiffe://a/b c"]`:       "must be a DNS name",
		`"urls": ["https://a.test", "http://b.test"]`: "need TLS",
		`"tlsSkipVerify": true`:                       "with tlsSkipVerify",
		`"proxy": {"transport": {"protocol": "http", "tls": {"insecure_skip_verify": true}}}`: "cannot be verified",
	} {
		s := Service{Name: "s", Namespace: "n", URLs: []string{"https://a.test"}, SubjectAltNames: []string{"b.test"}}
		if err := json.Unmarshal([]byte("{"+fields+"}"), &s); err != nil {
			t.Fatal(err)
		}

		err := s.Validate()
		if want == "" {
			if err != nil {
				t.Errorf("Validate with %s = %v, want no error", fields, err)
			}
			continue
		}

		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate with %s = %v, want an error with %q", fields, err, want)
		}
	}
}

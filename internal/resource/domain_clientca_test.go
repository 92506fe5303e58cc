package resource_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
)

func TestClientCAIsValidatedAndNormalized(t *testing.T) {
	cert, key := resourcetest.Certificate(t)
	for name, tt := range map[string]struct{ ca, mode, problem string }{
		"comment and CRLF": {ca: "# partners\r\n" + strings.ReplaceAll(cert, "\n", "\r\n")},
		"base64":           {ca: base64.StdEncoding.EncodeToString([]byte(cert)), mode: "optional"},
		"file name":        {ca: "ca.pem", problem: "clientCA must be PEM"},
		"blank":            {ca: "\n", problem: "clientCA must be PEM"},
		"private key":      {ca: cert + key, problem: "remove the block of type PRIVATE KEY"},
		"only a mode":      {mode: "required", problem: "clientAuth needs clientCA"},
		"unknown mode":     {ca: cert, mode: "on", problem: "must be required, optional or insecure"},
	} {
		d := &resource.Domain{
			Name: "a", Namespace: "a", Patterns: []string{"a.test"}, ClientCA: tt.ca, ClientAuth: tt.mode,
		}
		err := d.Validate()
		if tt.problem != "" {
			if !strings.Contains(fmt.Sprint(err), tt.problem) {
				t.Errorf("%s: got %v, want %q", name, err, tt.problem)
			}
			continue
		}

		if err != nil || d.ClientCA != cert {
			t.Errorf("%s: got %q, %v; want the canonical PEM", name, d.ClientCA, err)
		}
	}
}

package llm

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
)

// The gateway reads the model that the provider reads, or rejects the form.
func TestFormsOfOrdinaryClients(t *testing.T) {
	const model, rejected = "name=model\r\n\r\near", "(rejected)"
	for _, tt := range []struct{ params, part, want string }{
		{"boundary=b/=", model, "ear"},
		{"boundary=b/=; charset=ISO-8859-1", model, "ear"},
		{"boundary=b/=; charset=utf-16", model, rejected},
		{"boundary=b/=; boundary=c", model, rejected},
		{`boundary="b/="`, "x=(1); " + model, rejected},
		{`boundary="b/="`, "name=a; name*=utf-8''model\r\n\r\near", rejected},
		{`boundary="b/="`, "name=model\r\nContent-Transfer-Encoding: base64\r\n\r\nZWFy", rejected},
	} {
		const start = "--b/=\r\nContent-Disposition: form-data; "
		body := start + tt.part + "\r\n" + start + "name=file; filename*=utf-8''(1).wav\r\n\r\n\xff\r\n--b/=--\r\n"
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body))
		r.Header.Set("Content-Type", "multipart/form-data; "+tt.params)

		got := rejected
		if c, err := readCall(r, llmapi.Transcribes, 1<<20); err == nil {
			got = c.model
		}
		if got != tt.want {
			t.Errorf("%s, %q: got the model %s, want %s", tt.params, tt.part, got, tt.want)
		}
		if sent := r.Header.Get("Content-Type"); got != rejected && !strings.Contains(sent, `"b/="`) {
			t.Errorf("%s: the provider gets %s, want the boundary in quotes", tt.params, sent)
		}
	}
}

package handlers

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestValidate(t *testing.T) {
	const options = `{
		"body": {"type": "object", "required": ["item"], "properties": {"item": {"type": "string"}, "count": {"type": "integer", "minimum": 1}}},
		"query": {"properties": {"page": {"type": "integer"}, "dry": {"type": "boolean"}, "tag": {"type": "array", "items": {"type": "integer"}}, "q": {"type": "string"}}, "additionalProperties": false},
		"headers": {"required": ["x-client"], "properties": {"x-client": {"enum": ["web", "app"]}}},
		"max_body": 110
	}`

	tests := map[string]struct {
		method, target, body, media string
		status                      int
		want                        string
	}{
		"right":          {"POST", "/?page=2&dry=true&tag=1&tag=2&q=7", `{"item": "a", "count": 2}`, "", 200, ""},
		"one of a list":  {"POST", "/?tag=1", `{"item": "a"}`, "", 200, ""},
		"charset":        {"POST", "/", `{"item": "a"}`, "application/merge-patch+json; charset=utf-8", 200, ""},
		"no body, GET":   {"GET", "/", "", "", 200, ""},
		"no body":        {"POST", "/", "", "", 400, `{"field":"body","problem":"is required"}`},
		"no JSON":        {"POST", "/", `{"item": `, "", 400, `{"field":"body","problem":"must be JSON`},
		"member missing": {"POST", "/", `{"count": 0}`, "", 400, `{"field":"body.count","problem":"must be`},
		"page":           {"POST", "/?page=two", `{"item": "a"}`, "", 400, `{"field":"query.page","problem":"must be`},
		"twice": {
			"POST", "/?page=1&page=2", `{"item": "a"}`, "", 400, `{"field":"query.page","problem":"must be`,
		},
		"unknown": {"POST", "/?pgae=1", `{"item": "a"}`, "", 400, `"field":"query`},
		"no query": {
			"POST", "/?a;b", `{"item": "a"}`, "", 400, `{"field":"query","problem":"must be a valid query"}`,
		},
		"twice, body": {
			"POST", "/", `{"item": "a", "more": [0, {"b": 1, "c": {}, "\u0062": 2}]}`, "", 400,
			`{"field":"body","problem":"must not have \"b\" twice in an object"}`,
		},
		"not twice": {"POST", "/", `{"item": "a", "more": [{"item": 1}, {"item": 2}], "Item": []}`, "", 200, ""},
		"not UTF-8": {
			"POST", "/", "{\"item\": \"\xff\"}", "", 400, `{"field":"body","problem":"must be valid UTF-8"}`,
		},
		"mark of UTF-8": {"POST", "/", "\ufeff{\"item\": \"a\"}", "", 400, `{"field":"body","problem":"must be JSON`},
		"more after it": {
			"POST", "/", `{"item": "a"} {"item": 1}`, "", 400, `{"field":"body","problem":"must be JSON`,
		},
		"comment": {
			"POST", "/", `{"item": "a" /* "item": 1 */}`, "", 400, `{"field":"body","problem":"must be JSON`,
		},
		"other charset": {
			"POST", "/", `{"item": "a"}`, "application/json; charset=utf-7", 415,
			`{"field":"headers.content-type","problem":"must have the charset UTF-8`,
		},
		"query not UTF-8": {
			"POST", "/?q=%ff", `{"item": "a"}`, "", 400, `{"field":"query","problem":"must be valid UTF-8"}`,
		},
		"too large": {
			"POST",
			"/",
			`{"item": "` + strings.Repeat("a", 110) + `"}`,
			"",
			413,
			`{"field":"body","problem":"must have at most 110 bytes"}]`,
		},
		"other than JSON": {"POST", "/", `item=a`, "application/x-www-form-urlencoded", 415, `"status":415`},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(tt.method, tt.target, strings.NewReader(tt.body))
			r.Header.Set("Content-Type", "application/json")
			if tt.media != "" {
				r.Header.Set("Content-Type", tt.media)
			}
			r.Header.Set("X-Client", "app")
			w := serveSteps(t, r, "", resource.Step{Policy: "validate", Options: json.RawMessage(options)})
			if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.want) {
				t.Errorf("got %d, %s\nwant %d, %s", w.Code, w.Body, tt.status, tt.want)
			}
		})
	}

	w := serveSteps(t, httptest.NewRequest("GET", "/", nil), "", resource.Step{
		Policy: "validate", Options: json.RawMessage(options),
	})
	if w.Code != 400 {
		t.Errorf("GET without a required header = %d %s, want 400", w.Code, w.Body)
	}
	if got := w.Header().Get("Content-Type"); got != "application/problem+json" {
		t.Errorf("GET without a required header: Content-Type %q, want application/problem+json", got)
	}
	if !strings.Contains(w.Body.String(), `"field":"headers`) {
		t.Errorf("GET without a required header: body %s, want a problem with the field headers", w.Body)
	}
}

// What has been read is sent on.
func TestValidateKeepsBody(t *testing.T) {
	r := httptest.NewRequest("POST", "/", strings.NewReader(`{"a": 1}`))
	r.Header.Set("Content-Type", "application/json")
	if w := serveSteps(t, r, "", resource.Step{Policy: "validate", Options: []byte(`{"body": true}`)}); w.Code != 200 {
		t.Fatalf("POST with a valid body = %d %s, want 200", w.Code, w.Body)
	}

	var got map[string]int
	if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
		t.Fatalf("decoding the body after validation: %v", err)
	}
	if got["a"] != 1 {
		t.Errorf("body after validation = %v, want a: 1", got)
	}
	if r.ContentLength != 8 {
		t.Errorf("ContentLength after validation = %d, want 8", r.ContentLength)
	}
}

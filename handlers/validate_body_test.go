package handlers

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestValidateDuplicateMembers(t *testing.T) {
	v := mustLoadValidate(t, "body: true")

	var many strings.Builder // the decoder keeps the names of a large object in another way
	for i := range 200 {
		fmt.Fprintf(&many, `"m%d": 0, `, i)
	}

	for body, duplicate := range map[string]string{
		`{"a": 1, "b": 2, "a": 3}`:            "a",
		`[{"x": {"a": 1, "\u0061": 2}}]`:      "a",
		`{"a": {"b": 1}, "a": 2}`:             "a",
		`{"a/~b": 1, "a\/~b": 2}`:             "a/~b",
		`{"x": {"": 1, "": 2}}`:               "",
		`{"\ud800": 1, "\ud801": 2}`:          "\ufffd",
		`{"s": "\ud800", "a": 1, "a": 2}`:     "a",
		`{` + many.String() + `"m7": 1}`:      "m7",
		`{"a": {"a": 1}, "A": [{"a": 1}]}`:    "none",
		`{"a": "\"a\": 1", "b": ["b", "b"]}`:  "none",
		`{"half": "\ud800", "huge": 1e99999}`: "none",
	} {
		want := fmt.Sprintf("400 [{body must not have %q twice in an object}]", duplicate)
		if duplicate == "none" {
			want = ""
		}
		if got := sendToValidate(t, v, "POST", "/", body, "Content-Type", "application/json"); got != want {
			t.Errorf("%.60s: got %q, want %q", body, got, want)
		}
	}
}

// BenchmarkValidateJSONBody checks a valid list of about 200 KB.
func BenchmarkValidateJSONBody(b *testing.B) {
	v := mustLoadValidate(b, `{"body": {"type": "array", "items": {
		"type": "object", "required": ["id", "name"], "properties": {
			"id": {"type": "integer"}, "name": {"type": "string", "maxLength": 100}, "price": {"type": "number"},
			"active": {"type": "boolean"}, "tags": {"type": "array", "items": {"type": "string"}},
			"owner": {"type": "object", "properties": {"id": {"type": "integer"}, "email": {"type": "string"}}}
		}
	}}}`)

	items := make([]string, 1200)
	for i := range items {
		items[i] = fmt.Sprintf(`{"id":%d,"name":"Item %[1]d","price":%[1]d.5,"active":true,"tags":["new","sale"],`+
			`"owner":{"id":%[1]d,"email":"user%[1]d@example.com"},"note":"Ships within three days."}`, i)
	}
	body := "[" + strings.Join(items, ",") + "]"

	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		if err := postJSON(b.Context(), body, v); !errors.Is(err, errPassed) {
			b.Fatalf("got %v, want the request to pass", err)
		}
	}
}

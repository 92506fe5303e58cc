package command

import (
	"bytes"
	"fmt"
	"testing"
)

// TestDevLog: why a request has failed is told once, and a wrong method from a wrong path.
func TestDevLog(t *testing.T) {
	var out bytes.Buffer
	w := logWriter{newScreen(&out)}
	for _, line := range []string{
		`{"level":"error","logger":"http.log.error","msg":"no such secret"}`,
		`{"logger":"http.log.access","status":503,"request":{"method":"GET","uri":"/a"},"dgate":{"route":"a","policy":"oidc","reason":"no such secret"}}`,
		`{"logger":"http.log.access","status":401,"request":{"method":"GET","uri":"/a"},"dgate":{"route":"a","policy":"jwt","reason":"the request has no token"}}`,
		`{"logger":"http.log.access","status":405,"request":{"method":"PUT","uri":"/a\u202e"}}`,
	} {
		fmt.Fprint(w, line)
	}

	const want = `error: no such secret
503 GET /a 0.0 ms, route a, handled by oidc
401 GET /a 0.0 ms, route a, handled by jwt: the request has no token
405 PUT /a� 0.0 ms, no route for this method
`
	if out.String() != want {
		t.Errorf("%s\nwant:\n%s", &out, want)
	}
}

func TestDevLogPrintsEachException(t *testing.T) {
	var out bytes.Buffer
	w := logWriter{newScreen(&out)}
	const line = `{"level":%q,"logger":"dgate.module.default.m","msg":"failed","error":"slip","stack":"\tat a\n\tat b"}`
	for _, level := range []string{"error", "error", "warn"} {
		fmt.Fprintf(w, line, level)
	}
	const rest = ": failed: slip\n    at a\n    at b\n"
	if want := "error" + rest + "error" + rest + "warning" + rest; out.String() != want {
		t.Errorf("%s\nwant:\n%s", &out, want)
	}
}

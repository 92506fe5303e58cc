package http1

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
)

// Connections are kept for long: they must not keep as much as a client can send.
func TestConnectionKeepsOnlySmallHeaders(t *testing.T) {
	for name, tt := range map[string]struct {
		fields, length int
		kept           bool
	}{"usual": {20, 10, true}, "many": {10_000, 10, false}, "long": {1, 10_000, false}} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://up/", nil)
		if err != nil {
			t.Fatal(err)
		}

		for i := range tt.fields {
			req.Header[fmt.Sprintf("X%0*d", tt.length, i)] = []string{""}
		}
		c := new(conn)
		if err := c.writeRequest(new(bytes.Buffer), req, nil); err != nil {
			t.Fatal(err)
		}
		if (c.fields != nil) != tt.kept {
			t.Errorf("%s: %d fields are kept", name, cap(c.fields))
		}
	}
}

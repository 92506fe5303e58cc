package rollout

import (
	"net/http"
	"testing"
)

// A response is valid for a request of another form only if the upstream ignored the difference.
func TestResponseForm(t *testing.T) {
	request := func(method string, headers ...string) *http.Request {
		r := &http.Request{Method: method, Header: http.Header{}}
		for i := 0; i < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
		return r
	}

	complete := request("GET", "Accept-Encoding", "gzip") // as for a hook that reads the response
	for name, tt := range map[string]struct {
		asked  *http.Request
		status int
		coding string
		want   bool
	}{
		"a plain response":          {request("GET"), 200, "", true},
		"a condition not met":       {request("GET", "If-None-Match", `"a"`), 200, "", true},
		"a condition met":           {request("GET", "If-None-Match", `"a"`), 304, "", false},
		"a part":                    {request("GET", "Range", "bytes=0-9"), 206, "", false},
		"a status that is its own":  {request("GET"), 412, "", true},
		"an encoding that is known": {request("GET", "Accept-Encoding", "gzip, br"), 200, "gzip", true},
		"another encoding":          {request("GET", "Accept-Encoding", "gzip, br"), 200, "br", false},
		"no body":                   {request("HEAD"), 200, "", false},
	} {
		res := &http.Response{StatusCode: tt.status, Header: http.Header{}}
		if tt.coding != "" {
			res.Header.Set("Content-Encoding", tt.coding)
		}
		if got := responseFormOf(tt.asked).satisfies(res, responseFormOf(complete)); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

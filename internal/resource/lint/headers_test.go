package lint

import "testing"

func TestOnlyPlaceholdersInHeaderValuesGetWarning(t *testing.T) {
	for value, want := range map[string]int{
		"{remote_host}":              1,
		"{http.request.remote.host}": 1,
		"https://{host}{uri}":        1,
		"t={time.now.unix_ms}":       1,
		`{"ip":"{client_ip}"}`:       1,
		"{id}/{path.id}":             1,

		`{"host":1}`:             0,
		"</books/{id}{?page}>":   0,
		"{env.HAS_ITS_OWN_RULE}": 0,
	} {
		got := HeaderValueFindings("request_set", "request_header", map[string]string{"X-A": value})
		if len(got) != want {
			t.Errorf("the value %s got the warnings %v, want %d", value, got, want)
		}
	}
}

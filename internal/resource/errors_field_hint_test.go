package resource

import (
	"strings"
	"testing"
)

func TestHintsForTimeoutsAndWeights(t *testing.T) {
	const wrongType = "urls must be a list of strings"
	for _, tt := range []struct{ kind, members, want string }{
		{"route", `"paths": ["/"], "timeout": "5m"`, routeTimeoutHint},
		{"route", `"paths": ["/"], "requestTimeout": "5m"`, routeTimeoutHint},
		{"service", `"urls": ["http://a"], "timeout": "5m"`, "did you mean requestTimeout?"},
		{"service", `"urls": ["http://a"], "weights": [1]`, weightsHint},
		{"service", `"urls": [{"url": "http://a", "weight": 3}]`, wrongType + weightsHint},
		{"service", `"urls": {"http://a": 3}`, wrongType + weightsHint},
		{"service", `"urls": "http://a:80"`, wrongType},
	} {
		_, err := Decode(MustKind(tt.kind), []byte(`{"name": "a", `+tt.members+`}`), Strict)
		if err == nil || !strings.HasSuffix(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want an error that ends with %q", tt.members, err, tt.want)
		}
	}
}

package dgate

import (
	"encoding/json"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

func TestMessageForManifests(t *testing.T) {
	const replaced = "forgeable: " + translate.IdentityRemedy

	for _, tt := range []struct{ name, finding, want string }{
		{"remedy", `{"rule":"forgeable-identity","message":"forgeable: list it","remedy":"list it"}`, replaced},
		{"no remedy", `{"rule":"forgeable-identity","message":"forgeable: keep it"}`, "forgeable: keep it"},
		{"another rule", `{"rule":"guard-removed","message":"open: close it","remedy":"close it"}`, "open: close it"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var f finding
			if err := json.Unmarshal([]byte(tt.finding), &f); err != nil {
				t.Fatal(err)
			}

			if got := f.messageForManifests(); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

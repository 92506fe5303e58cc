package adminext

import (
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestErrorReplyHasCause(t *testing.T) {
	for cause, want := range map[resource.Cause]string{
		"":                       `{"error":"try: busy","status":400,"code":"conflict"}`,
		resource.CandidateActive: `{"error":"try: busy","status":400,"code":"conflict","cause":"candidate_active"}`,
	} {
		conflict := &resource.Error{Code: resource.Conflict, Cause: cause, Message: "busy"}

		rep, _ := errorReply(fmt.Errorf("try: %w", conflict))
		if got := string(rep.body); got != want+"\n" {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

package proxy

import (
	"strings"
	"testing"
)

// A retired proxy stops when no request can be retried, and closes when the last request ends.
func TestRefCount(t *testing.T) {
	tests := map[string]struct {
		closeEarly bool
		events     string // of requests 1 and 2: + begins, ! has a response, - ends; retire
		want       string // what has happened after each event: nothing, stop, or stop and close
	}{
		"retired unused":                   {false, "retire", "close"},
		"not retired":                      {false, "+1 !1 -1", "-/-/-"},
		"retired after the end":            {false, "+1 -1 retire", "-/-/close"},
		"retired before the response":      {false, "+1 retire !1 -1", "-/-/stop/close"},
		"retired between response and end": {false, "+1 !1 retire -1", "-/-/stop/close"},
		"it ends without a response":       {false, "+1 retire -1", "-/-/close"},
		"the last one counts":              {false, "+1 +2 !1 retire -1 !2 -2", "-/-/-/-/-/stop/close"},
		"one begins afterwards":            {false, "retire +1 !1 -1", "close/close/close/close"},
		"closed early":                     {true, "+1 !1 retire -1", "-/-/close/close"},
		"early is not before the response": {true, "+1 retire !1 -1", "-/-/close/close"},
		"a response counts once":           {false, "+1 +2 retire !1 !1 -1 !2", "-/-/-/-/-/-/stop"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			state := "-"
			u := &refCount{
				closeRightAfterStop: tt.closeEarly,
				stop:                func() { state = "stop" },
				close:               func() { state = "close" },
			}

			requests := map[string]*ref{}
			var got []string
			for event := range strings.FieldsSeq(tt.events) {
				switch id := event[1:]; event[0] {
				case '+':
					requests[id] = new(u.acquire())
				case '!':
					requests[id].markResponded()
				case '-':
					requests[id].release()
				default:
					u.retire()
				}
				got = append(got, state)
			}

			if got := strings.Join(got, "/"); got != tt.want {
				t.Errorf("%s leads to %s, want %s", tt.events, got, tt.want)
			}
		})
	}
}

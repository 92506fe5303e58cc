package session

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStatusLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen strings.Builder
		line := &StatusLine{out: &screen}
		expect := func(want string) {
			t.Helper()
			line.mu.Lock()
			defer line.mu.Unlock()
			if got := screen.String(); got != want {
				t.Errorf("%q, want %q", got, want)
			}
			screen.Reset()
		}

		line.Set("first")
		for i := range 100 {
			line.Set("%d", i)
		}
		expect("\rfirst")
		time.Sleep(time.Second + redrawInterval/2)
		expect(strings.Repeat("\r99   ", 4) + "\r99 (1s)")
		line.Clear()
		time.Sleep(time.Minute)
		line.Clear()
		expect("\r       \r")
	})
}

package wire

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHeartbeatWaiters(t *testing.T) {
	tests := map[string]struct {
		happens func(r *heartbeatWaiters, done chan struct{})
		want    bool
		after   time.Duration
	}{
		"it answers":       {func(r *heartbeatWaiters, _ chan struct{}) { r.notify("a") }, true, time.Second},
		"another one does": {func(r *heartbeatWaiters, _ chan struct{}) { r.notify("b") }, false, heartbeatWait},
		"this one ends":    {func(_ *heartbeatWaiters, done chan struct{}) { close(done) }, false, time.Second},
		"nothing happens":  {func(*heartbeatWaiters, chan struct{}) {}, false, heartbeatWait},
		"it answered before": {
			func(r *heartbeatWaiters, _ chan struct{}) { r.notify("b"); r.notify("b") }, false, heartbeatWait,
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r heartbeatWaiters
				done := make(chan struct{})
				r.notify("a") // nobody waits yet
				began := time.Now()
				go func() {
					time.Sleep(time.Second)
					tt.happens(&r, done)
				}()

				if got := r.await("a", done); got != tt.want || time.Since(began) != tt.after {
					t.Errorf("%t after %s, want %t after %s", got, time.Since(began), tt.want, tt.after)
				}
				synctest.Wait()
			})
		})
	}
}

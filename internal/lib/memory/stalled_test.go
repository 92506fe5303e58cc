package memory

import (
	"sync/atomic"
	"testing"
	"time"
)

// fakeClient holds one percent of its process.
type fakeClient struct {
	process  *fakeProcess
	stall    time.Duration
	hasEnded atomic.Bool
}

func (c *fakeClient) Stall() time.Duration { return c.stall }
func (c *fakeClient) HasEnded() bool       { return c.hasEnded.Load() }

func (c *fakeClient) End() {
	c.hasEnded.Store(true)
	c.process.update(func() { c.process.live -= min(c.process.live, 1) })
}

func TestStalledClientsAreEndedAsLastResort(t *testing.T) {
	tests := map[string]struct {
		live      uint64
		isRefused bool // whether a crowd asks for room
		clients   int
		stall     time.Duration
		wantEnded bool
	}{
		"with room":                {live: 84, clients: 900, stall: time.Minute},
		"short":                    {live: 86, clients: 900, stall: 100 * time.Millisecond, wantEnded: true},
		"short, in a round trip":   {live: 86, clients: 900, stall: 10 * time.Millisecond},
		"short for another reason": {live: 93, clients: 20, stall: time.Minute},
		"refusing, paused":         {live: 80, isRefused: true, clients: 900, stall: time.Minute, wantEnded: true},
		"refusing, only slow":      {live: 80, isRefused: true, clients: 900, stall: 2 * time.Second},
	}
	for name, test := range tests {
		withProcess(t, func(t *testing.T, p *fakeProcess) {
			clients := make([]*fakeClient, test.clients)
			for i := range clients {
				clients[i] = &fakeClient{process: p, stall: test.stall + time.Duration(i)}
				p.AddClient(clients[i])
			}

			p.gatherCrowd(test.live)
			if test.isRefused {
				p.admitAll(0)
			}
			pass(2 * calmInterval)

			if got := clients[len(clients)-1].HasEnded(); got != test.wantEnded {
				t.Errorf("%s: the longest stall was ended: %t, want %t", name, got, test.wantEnded)
			}
			if clients[0].HasEnded() {
				t.Errorf("%s: the shortest stall was ended, want only as many as make room", name)
			}
		})
	}
}

func TestEndedClientsAreForgotten(t *testing.T) {
	var s Signal
	for range 100 * CrowdSize {
		client := new(fakeClient)
		s.AddClient(client)
		client.hasEnded.Store(true)
	}
	if got := len(s.clients.clients); got > CrowdSize {
		t.Errorf("%d clients are listed, want at most %d", got, CrowdSize)
	}
}

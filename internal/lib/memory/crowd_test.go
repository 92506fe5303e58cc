package memory

import (
	"testing"
	"testing/synctest"
	"time"
)

const busyRoute = 1000

// gatherCrowd fills the node, and begins so many requests that further ones can be refused.
func (p *fakeProcess) gatherCrowd(live uint64) {
	for range 100 * percent / transferSize {
		p.BeginRequest()
	}
	p.fill(live)
	pass(fillTime + calmInterval)
}

// admitAll admits requests until one is refused, and returns their shares.
func (p *fakeProcess) admitAll(upload int64) (shares []Share) {
	for {
		share, isAdmitted := p.Admit(upload, busyRoute)
		if !isAdmitted {
			return shares
		}
		shares = append(shares, share)
	}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestCrowdGetsTheRoomThatIsLeft(t *testing.T) {
	tests := map[string]struct {
		live   uint64
		upload int64
		want   int
	}{
		"requests":       {live: 70, want: 10 * percent / requestSize},
		"uploads":        {live: 70, upload: 3 * requestSize, want: 10 * percent / (4 * requestSize)},
		"on a full node": {live: 93, want: allowancePercent * percent / requestSize},
	}
	for name, test := range tests {
		withProcess(t, func(t *testing.T, p *fakeProcess) {
			p.gatherCrowd(test.live)
			if got := len(p.admitAll(test.upload)); got != test.want {
				t.Errorf("%s: %d were admitted, want %d", name, got, test.want)
			}
		})
	}
}

func TestSmallCrowdIsServedOnFullNode(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(90)
		pass(calmInterval)
		for n := range 1000 {
			p.BeginRequest()
			if _, isAdmitted := p.Admit(transferSize, busyRoute); !isAdmitted {
				t.Fatalf("request %d was refused, want 1,000 admitted", n)
			}
		}
	})
}

func TestRefusedCrowdLeavesOthersAlone(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.gatherCrowd(70)
		shares := p.admitAll(0)

		quiet, isAdmitted := p.Admit(0, 1)
		if !isAdmitted || !p.AdmitTransfer(&quiet, -1) {
			t.Error("a request of a quiet route was refused, want it and its response admitted")
		}
		p.Dismiss(quiet)

		p.Dismiss(shares[0])
		if got := len(p.admitAll(0)); got != 1 {
			t.Errorf("after a request had ended, %d were admitted, want 1", got)
		}
	})
}

func TestCachesGiveWayToCrowd(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		holders := []*fakeHolder{p.addHolder(Caches, "cache", 30, 30), p.addHolder(VMs, "module", 30, 30)}
		p.gatherCrowd(78)
		p.wantFrees(t, "before a refusal", holders, 0, 0)

		p.admitAll(0)
		pass(calmInterval)
		p.wantFrees(t, "after a refusal", holders, 1, 0)
	})
}

func TestEstimatesAreForgottenOnceMeasured(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.gatherCrowd(70)
		first := len(p.admitAll(0))

		pass(fillTime / 2)
		if got := len(p.admitAll(0)); got != 0 {
			t.Errorf("while the first requests could still grow, %d more were admitted, want none", got)
		}

		pass(2 * fillTime)
		if got := len(p.admitAll(0)); got != first {
			t.Errorf("after the first requests had taken nothing, %d more were admitted, want %d", got, first)
		}
	})
}

func TestResponsesThatComeTogetherAreBounded(t *testing.T) {
	tests := map[string]struct {
		length int64
		want   int
	}{
		"large": {length: -1, want: allowancePercent * percent / transferSize},
		"short": {length: 20 << 10, want: 10 * percent / requestSize},
	}
	for name, test := range tests {
		withProcess(t, func(t *testing.T, p *fakeProcess) {
			p.gatherCrowd(70)
			got := 0
			for _, share := range p.admitAll(0) {
				if p.AdmitTransfer(&share, test.length) {
					got++
				}
			}
			if got != test.want {
				t.Errorf("%s: %d responses went on, want %d", name, got, test.want)
			}
		})
	}
}

func TestOnlyGrowthOfConnectionsIsPaced(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(84)
		pass(calmInterval)
		const connections = 10 * minConnections

		began := time.Now()
		for range connections {
			p.PaceConnection()
			p.NoteClosedConnection()
		}
		if got := time.Since(began); got != 0 {
			t.Errorf("connections that close again waited for %v, want no wait", got)
		}

		for range connections {
			p.PaceConnection()
		}
		if got := time.Since(began); got < 5*busyInterval || got > 10*busyInterval {
			t.Errorf("connections that stay open waited for %v, want 5 to 10 checks", got)
		}
	})
}

// timeToAccept returns how long connections wait in all.
func (p *fakeProcess) timeToAccept(connections int) time.Duration {
	began := time.Now()
	for range connections {
		p.PaceConnection()
	}
	return time.Since(began)
}

func TestBurstOfConnectionsAfterCalmDoesNotWait(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(84)
		pass(10 * calmInterval)

		if got := p.timeToAccept(savedChecks * minConnections); got != 0 {
			t.Errorf("the burst waited for %v, want no wait", got)
		}
		if got := p.timeToAccept(2 * minConnections); got == 0 {
			t.Error("further connections did not wait, want them paced")
		}
	})
}

func TestTunnelsSlowThePace(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(84)
		pass(10 * calmInterval)

		const checks = 10
		for range (savedChecks + checks) * minConnections {
			p.NoteTunnel()
		}
		if got := p.timeToAccept(minConnections); got < checks*busyInterval {
			t.Errorf("after the tunnels, connections waited for %v, want %d checks", got, checks)
		}
	})
}

func TestFloodOfStreamsSlowsThePaceWhileItLasts(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		for range 2 * CrowdSize {
			p.NoteRefusedStream()
		}
		pass(calmInterval + busyInterval)
		if got := p.timeToAccept(10); got < 4*busyInterval {
			t.Errorf("in a flood, 10 connections waited for %v, want several checks", got)
		}

		pass(fillTime + calmInterval)
		if got := p.timeToAccept(10); got != 0 {
			t.Errorf("after the flood, 10 connections waited for %v, want no wait", got)
		}
	})
}

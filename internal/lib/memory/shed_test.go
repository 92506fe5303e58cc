package memory

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// fakeHolder holds a part of a fakeProcess, whose mutex guards its fields. Its sizes are in percent of the limit.
type fakeHolder struct {
	process  *fakeProcess
	size     uint64
	possible uint64
	frees    int
}

func (p *fakeProcess) addHolder(stage Stage, name string, size, possible uint64) *fakeHolder {
	h := &fakeHolder{process: p, size: size, possible: possible}
	p.Register(h, stage, Owner{Module: name})
	return h
}

func (h *fakeHolder) Estimate() (likely, possible uint64) {
	h.process.update(func() { likely = h.size * percent })
	return likely, h.possible * percent
}

func (h *fakeHolder) Free() bool {
	h.process.update(func() {
		h.process.live -= h.size
		h.size = 0
		h.frees++
	})
	return true
}

// wantFrees checks how often each holder has been freed.
func (p *fakeProcess) wantFrees(t *testing.T, when string, holders []*fakeHolder, want ...int) {
	t.Helper()
	var got []int
	p.update(func() {
		for _, h := range holders {
			got = append(got, h.frees)
		}
	})
	if !slices.Equal(got, want) {
		t.Errorf("%s: the holders were freed %v times, want %v", when, got, want)
	}
}

func TestSheddingStopsWhenMemoryIsEnough(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		cache := p.addHolder(Caches, "cache", 10, 10)
		leak := p.addHolder(VMs, "leak", 40, 50)
		bystander := p.addHolder(VMs, "bystander", 1, 2)
		holders := []*fakeHolder{cache, leak, bystander}

		p.fill(85)
		p.wantFrees(t, "at the threshold", holders, 0, 0, 0)
		p.fill(88)
		p.wantFrees(t, "with a full cache", holders, 1, 0, 0)
		p.fill(88)
		p.wantFrees(t, "with an empty cache", holders, 2, 1, 0)

		p.update(func() { leak.size = 40 })
		p.fill(88)
		p.wantFrees(t, "when the leak is back", holders, 3, 2, 0)
	})
}

func TestSheddingIsNotRepeatedInVain(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		holders := []*fakeHolder{p.addHolder(VMs, "innocent", 0, 1)}
		for range 5 {
			p.fill(88)
			p.fill(40)
		}
		p.wantFrees(t, "after waves of load", holders, 1)

		for range 200 {
			p.fill(88)
		}
		p.wantFrees(t, "during a steady shortage", holders, 1)

		p.fill(93)
		p.wantFrees(t, "when it becomes critical", holders, 2)
		p.fill(99)
		p.wantFrees(t, "when it becomes worse", holders, 3)
	})
}

func TestReportsNameTheOwners(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		largest := make(chan []Holding, 1)
		freed := make(chan Holding, 1)
		p.SetObserver(&Observer{
			Short: func(_ Reading, holdings []Holding) { largest <- holdings },
			Freed: func(owners []Owner, bytes uint64) { freed <- Holding{owners[0], bytes} },
			Ended: func() {},
		})

		p.addHolder(VMs, "large", 30, 30)
		p.addHolder(VMs, "small", 1, 1)
		for range 2 {
			claim := &Claim{Signal: p.Signal, Owner: Owner{Policy: "llm"}, Lifetime: t.Context()}
			claim.TryGrow(10 * percent)
		}
		p.fill(90)

		want := []Holding{
			{Owner{Module: "large"}, 30 * percent},
			{Owner{Policy: "llm"}, 20 * percent},
			{Owner{Module: "small"}, percent},
		}
		if diff := cmp.Diff(want, <-largest); diff != "" {
			t.Errorf("holdings (-want +got):\n%s", diff)
		}
		if got := <-freed; got != want[0] {
			t.Errorf("freed %+v, want %+v", got, want[0])
		}
	})
}

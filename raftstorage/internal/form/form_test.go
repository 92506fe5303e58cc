package form

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// simulation is servers that form a cluster over a network that loses and repeats requests.
type simulation struct {
	rnd     *rand.Rand
	loss    float64
	dir     string
	servers map[string]*gathered // by address
	late    []func()             // requests that arrive later, or again
	formed  map[string][]Server
}

type gathered struct {
	*Bootstrapper
	sim     *simulation
	self    Server
	expect  int
	cluster string
	up      bool
}

func (s *gathered) Self() (Server, int) { return s.self, s.expect }

func (s *gathered) Cluster() (string, bool) { return s.cluster, s.cluster != "" }

func (s *gathered) Begin(p Proposal) error {
	s.sim.formed[p.Cluster] = p.Servers
	s.cluster = p.Cluster
	return nil
}

func (s *gathered) Call(_ context.Context, address, method string, in, out any) error {
	return s.sim.call(s.self.ID, address, method, in, out)
}

func newSimulation(t *testing.T, random *rand.Rand, n, expect int, loss float64) *simulation {
	sim := &simulation{
		rnd: random, loss: loss, dir: t.TempDir(),
		servers: map[string]*gathered{}, formed: map[string][]Server{},
	}
	for i := range n {
		sim.restart(t, Server{ID: fmt.Sprintf("s%d", i), Address: fmt.Sprintf("a%d", i)}, expect)
	}
	return sim
}

// restart starts a server anew, with what it has on the disk.
func (sim *simulation) restart(t *testing.T, self Server, expect int) {
	p, err := Open(filepath.Join(sim.dir, self.ID))
	must(t, err)
	s := &gathered{sim: sim, self: self, expect: expect, up: true}
	if old := sim.servers[self.Address]; old != nil {
		s.cluster = old.cluster
	}
	s.Bootstrapper = New(s, p)
	sim.servers[self.Address] = s
}

func (sim *simulation) call(from, address, method string, in, out any) error {
	data, err := json.Marshal(in)
	if err != nil {
		return err
	}

	s := sim.servers[address]
	if s == nil || !s.up || sim.rnd.Float64() < sim.loss {
		return errors.New("unreachable")
	}
	handle := func() (any, error) {
		var p Proposal
		if err := json.Unmarshal(data, &p); err != nil {
			return nil, err
		}
		return s.HandleRPC(method, from, p)
	}
	if sim.rnd.Float64() < sim.loss && method == methodPromise {
		sim.late = append(sim.late, func() { _, _ = handle() })
	}

	answer, err := handle()
	if sim.rnd.Float64() < sim.loss {
		return errors.New("the answer was lost")
	}
	if f, ok := answer.(proposalStatus); ok && err == nil {
		*out.(*proposalStatus) = f
	}

	return err
}

// step lets one server take a round; who is in a cluster lets those of its proposal in.
func (sim *simulation) step(t *testing.T, address string) {
	s := sim.servers[address]
	if s.cluster != "" || !s.up {
		return
	}

	for id, servers := range sim.formed {
		if slices.ContainsFunc(servers, func(o Server) bool { return o.ID == s.self.ID }) {
			if bound := s.pledge.Promises().Cluster(); bound != id {
				t.Errorf("%s is in cluster %s, and bound to %q", s.self.ID, id, bound)
			}
			s.cluster = id // the leader has come by
			return
		}
	}

	var waiting []Server
	for _, other := range sim.servers {
		if other != s && other.up && other.cluster == "" && sim.rnd.Float64() >= sim.loss {
			waiting = append(waiting, other.self)
		}
	}

	if _, err := s.RunRound(t.Context(), Survey{WaitingServers: waiting}); err != nil {
		t.Error(err)
	}
}

// run lets servers take turns until a cluster stands. Some restart in between.
func (sim *simulation) run(t *testing.T, expect int) {
	var addresses []string
	for a := range sim.servers {
		addresses = append(addresses, a)
	}

	slices.Sort(addresses)
	for range 3000 {
		if len(sim.late) > 0 && sim.rnd.IntN(3) == 0 {
			i := sim.rnd.IntN(len(sim.late))
			sim.late[i]()
			sim.late = slices.Delete(sim.late, i, i+1)
		}
		address := addresses[sim.rnd.IntN(len(addresses))]
		if sim.rnd.IntN(20) == 0 {
			sim.restart(t, sim.servers[address].self, expect)
		}
		sim.step(t, address)
	}
}

func TestFormingOneCluster(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		n, expect := 2+int(seed%4), 3
		sim := newSimulation(t, seedtest.Rand(seed, 1), n, expect, float64(seed%5)/10)
		sim.run(t, expect)
		switch {
		case len(sim.formed) > 1:
			// Two may stand beside each other only if they have no server in common; with five
			// servers and three each, they would.
			t.Errorf("seed %d: %d servers formed %d clusters: %v", seed, n, len(sim.formed), sim.formed)
		case n >= expect && len(sim.formed) == 0:
			t.Errorf("seed %d: %d servers formed none", seed, n)
		case n < expect && len(sim.formed) > 0:
			t.Errorf("seed %d: %d servers formed one", seed, n)
		}
	}
}

func TestPromises(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), File)
	p, err := Open(path)
	must(t, err)
	one := Proposal{Cluster: "c1", Proposer: "a", Number: 1}
	must(t, p.promise(one))
	must(t, p.promise(one))
	if err := p.promise(Proposal{Cluster: "c2", Proposer: "b", Number: 9}); resource.CodeOf(err) != resource.Conflict {
		t.Errorf("a second proposer: %v", err)
	}

	must(t, p.promise(Proposal{Cluster: "c3", Proposer: "a", Number: 2}))
	if err := p.promise(one); resource.CodeOf(err) != resource.Conflict {
		t.Errorf("a proposal that came late: %v", err)
	}
	if err := p.PromiseToJoin("c9"); err == nil {
		t.Error("a server that has promised joins another cluster")
	}

	p, err = Open(path)
	must(t, err)
	if got := p.Promises().Cluster(); got != "c3" {
		t.Errorf("after a restart it is bound to %q", got)
	}

	must(t, p.release("c1"))
	must(t, p.release("c3"))
	must(t, p.PromiseToJoin("c9"))
	if err := p.promise(one); resource.CodeOf(err) != resource.Conflict {
		t.Errorf("a promise while joining: %v", err)
	}

	must(t, p.CancelJoin("c9"))
	must(t, p.promise(one))
	must(t, p.Clear())
	if got := p.Promises().Cluster(); got != "" {
		t.Errorf("in the cluster it is bound to %q", got)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

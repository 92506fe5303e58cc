package memory

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// searchPause is the pause after a search that has found no victim, for each client that it has asked.
const searchPause = 20 * time.Microsecond

// Client is a connection or a request that holds memory while its data does not move. Its methods are called on other
// goroutines, and must not block.
type Client interface {
	// Stall returns for how long data has waited, or 0 if none does.
	Stall() time.Duration
	// End breaks the client off.
	End()
	// HasEnded reports whether the client is gone, for any reason.
	HasEnded() bool
}

// clientList has the clients that can be ended. Nothing tells when a hijacked connection closes, so they are not
// removed one by one.
type clientList struct {
	mu      sync.Mutex
	clients []Client
	pruneAt int // the length at which those that have ended are removed
}

// AddClient lets the signal end a client as its last resort. It forgets the client some time after that has ended.
func (s *Signal) AddClient(c Client) {
	l := &s.clients
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.clients) >= l.pruneAt {
		l.prune()
	}
	l.clients = append(l.clients, c)
}

// prune removes the clients that have ended. l.mu must be held.
func (l *clientList) prune() {
	l.clients = slices.DeleteFunc(l.clients, Client.HasEnded)
	l.pruneAt = 2*len(l.clients) + CrowdSize
}

// evictor ends stalled clients. It belongs to the goroutine of Signal.watch.
type evictor struct {
	signal     *Signal
	nextSearch time.Time

	// What the last victims held in the heap stays in the footprint until collected is closed. So long, only growth
	// beyond floor calls for more.
	floor     uint64
	collected <-chan struct{}
}

// endStalledClients ends the clients that have stalled the longest, if the node is full or has refused requests. It
// reports whether there were any.
func (e *evictor) endStalledClients(hasRefused bool) bool {
	s := e.signal
	r := s.read()
	if (!r.isFull() && !hasRefused) || time.Now().Before(e.nextSearch) {
		return false
	}

	victims := e.chooseVictims(r)
	if len(victims) == 0 {
		return false
	}
	for _, victim := range victims {
		victim.End()
	}

	time.Sleep(returnTime) //nolint:forbidigo // it is brief, and lets their requests close their sockets
	s.sockets.update()
	e.floor = s.read().footprint()
	e.collected = s.Changed()
	return true
}

// chooseVictims returns as many stalled clients as should make room. It returns none if they are not the cause.
func (e *evictor) chooseVictims(r Reading) []Client {
	select {
	case <-e.collected:
		e.floor = 0
	default:
	}

	window := uint64(e.signal.Window())
	goal := max(r.percent(crowdPercent)-r.Allowance(), e.floor)
	if r.footprint() < goal+window {
		return nil
	}

	stalled, asked := e.signal.clients.stalledFor(e.leastStall(r))
	holdMuch := uint64(len(stalled))*window > r.Allowance() || r.Sockets > 2*r.Allowance()
	if len(stalled) == 0 || !holdMuch {
		e.nextSearch = time.Now().Add(time.Duration(asked) * searchPause)
		return nil
	}

	needed := (r.footprint() - goal) / window
	return stalled[:min(uint64(len(stalled)), needed)]
}

// leastStall returns for how long a client must have stalled to be ended. The more room there is, the surer it must be
// that the client has stopped, and is not just slow or far away.
func (e *evictor) leastStall(r Reading) time.Duration {
	// Where large bodies fill the node, uploads pause because they wait for their turn.
	isCause := !e.signal.isCrowdSmall(0) || r.Sockets > r.Limit/3
	switch {
	case isCause && r.IsShort(), r.Used > r.Limit:
		return 50 * time.Millisecond
	case isCause && r.isFull():
		return time.Second
	}
	return 5 * time.Second
}

// stalledFor returns the clients that have stalled for at least some time, the longest first, and the number of all.
func (l *clientList) stalledFor(atLeast time.Duration) (stalled []Client, all int) {
	l.mu.Lock()
	l.prune()
	clients := slices.Clone(l.clients)
	l.mu.Unlock()

	stalls := map[Client]time.Duration{}
	for _, client := range clients {
		if stall := client.Stall(); stall >= atLeast {
			stalls[client] = stall
			stalled = append(stalled, client)
		}
	}

	slices.SortFunc(stalled, func(a, b Client) int { return cmp.Compare(stalls[b], stalls[a]) })
	return stalled, len(clients)
}

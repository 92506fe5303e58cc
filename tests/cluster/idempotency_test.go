//go:build cluster

package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const payerKey = "key-of-ada-for-these-tests"

// bank is an upstream that counts how often it executes each idempotency key. It holds its response to a key that
// begins with "held" until that is released.
type bank struct {
	mu       sync.Mutex
	counts   map[string]int
	releases map[string]chan struct{}
}

// serveBank gives the cluster a route /pay with the policy idempotency, and a bank behind it.
func (c *cluster) serveBank() *bank {
	host := "127.0.0.1"
	if c.net != nil {
		host = c.net.prefix + ".1" // the bridge
	}
	listener, err := net.Listen("tcp", host+":0")
	c.must(err)

	b := &bank{counts: map[string]int{}, releases: map[string]chan struct{}{}}
	server := &http.Server{Handler: b}
	go func() { _ = server.Serve(listener) }()
	c.t.Cleanup(func() { _ = server.Close() })

	c.put("service/default/bank", map[string]any{"urls": []string{"http://" + listener.Addr().String()}})
	c.put("consumer/default/ada", map[string]any{})
	c.put("key/default/ada", map[string]any{"consumer": "ada", "value": payerKey})
	c.put("route/default/pay", map[string]any{
		"paths": []string{"/pay"}, "methods": []string{"POST"}, "service": "bank",
		"use": []map[string]any{{"key-auth": struct{}{}}, {"idempotency": struct{}{}}},
	})
	c.awaitServing(c.awaitSameState().index)
	return b
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // or the server would not notice that the gateway has left
	key := r.Header.Get("Idempotency-Key")
	b.mu.Lock()
	b.counts[key]++
	count := b.counts[key]
	b.mu.Unlock()

	if strings.HasPrefix(key, "held") {
		select {
		case <-b.releaseOf(key):
		case <-r.Context().Done():
			return
		}
	}
	w.WriteHeader(http.StatusCreated)
	fmt.Fprint(w, receipt(key, count))
}

// receipt is the body of the bank's response. It has about 200 bytes, like the documents of the benchmarks.
func receipt(key string, count int) string {
	return fmt.Sprintf("%-200s", fmt.Sprint("payment ", count, " of ", key))
}

// releaseOf returns the channel to close for the response to a held key.
func (b *bank) releaseOf(key string) chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.releases[key] == nil {
		b.releases[key] = make(chan struct{})
	}
	return b.releases[key]
}

func (b *bank) count(key string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts[key]
}

// checkAtMostOnce is the invariant of the policy.
func (b *bank) checkAtMostOnce(t testing.TB) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, count := range b.counts {
		if count > 1 {
			t.Errorf("the upstream has executed %s %d times, want once", key, count)
		}
	}
}

// pay sends a payment, and returns "first" or "replayed" for its receipt, and otherwise the status or the error.
func (n *node) pay(ctx context.Context, key string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, n.Site+"/pay", strings.NewReader("10 EUR"))
	if err != nil {
		return err.Error()
	}
	req.GetBody = nil // or net/http would retry a request with this header by itself
	req.Header.Set("X-Api-Key", payerKey)
	req.Header.Set("Idempotency-Key", key)

	res, err := client.Do(req)
	if err != nil {
		return "error: " + err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)

	switch {
	case err != nil:
		return "error: " + err.Error()
	case res.StatusCode == http.StatusBadGateway && strings.Contains(string(body), "is unknown"):
		return "unknown"
	case res.StatusCode != http.StatusCreated:
		return fmt.Sprint(res.StatusCode)
	case string(body) != receipt(key, 1):
		return "wrong receipt: " + string(body)
	case res.Header.Get("Idempotent-Replayed") == "true":
		return "replayed"
	}
	return "first"
}

// awaitPayment repeats a payment on each of nodes, until it gets want there.
func (c *cluster) awaitPayment(nodes []*node, key, want string) {
	c.t.Helper()
	for _, n := range nodes {
		c.must(await(harness.Patience, func() error {
			if got := n.pay(c.t.Context(), key); got != want {
				return fmt.Errorf("%s on %s: got %s, want %s", key, n.name, got, want)
			}
			return nil
		}))
	}
}

// holdPayment sends a payment, and returns when the bank has executed it. leave makes its client give up.
func (c *cluster) holdPayment(b *bank, n *node, key string) (leave func()) {
	c.t.Helper()
	ctx, leave := context.WithCancel(c.t.Context())
	go func() {
		_ = await(harness.Patience, func() error { // a failure shows below
			if n.pay(ctx, key) == "503" {
				return errors.New("an election is going on")
			}
			return nil
		})
	}()

	c.must(await(harness.Patience, func() error {
		if b.count(key) == 0 {
			return fmt.Errorf("%s has not reached the upstream through %s", key, n.name)
		}
		return nil
	}))
	return leave
}

// payers are clients that send each of a series of keys to all nodes at once. Some of them leave early.
type payers struct {
	paid atomic.Int64 // the keys for which a client has got a final result
	stop func()
}

func (c *cluster) startPayers() *payers {
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	p := &payers{stop: func() { cancel(); wg.Wait() }}
	c.t.Cleanup(p.stop)

	// Each of the three nodes has its own two clients, so that a node that hangs does not stop the others. The first
	// client to get a result moves all on to the next key.
	for _, n := range c.nodes {
		for _, isImpatient := range []bool{false, true} {
			wg.Go(func() {
				for round := 0; ctx.Err() == nil; round++ {
					patience := harness.Patience
					if isImpatient {
						patience = time.Duration(1+round%20) * time.Millisecond
					}
					c.payNextKey(ctx, p, n, patience)
					time.Sleep(10 * time.Millisecond) //nolint:forbidigo // it limits the load
				}
			})
		}
	}
	return p
}

func (c *cluster) payNextKey(ctx context.Context, p *payers, n *node, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	number := p.paid.Load()
	got := n.pay(ctx, fmt.Sprint("key-", number))
	switch {
	case got == "first", got == "replayed", got == "unknown":
		p.paid.CompareAndSwap(number, number+1)
	case got == "409", got == "503", strings.HasPrefix(got, "error"):
	default:
		c.t.Errorf("key-%d on %s: got %s, want the receipt, 409, 503 or an unknown result", number, n.name, got)
	}
}

func (c *cluster) awaitMorePayments(p *payers) {
	c.t.Helper()
	want := p.paid.Load() + 20
	c.must(await(2*harness.Patience, func() error {
		if p.paid.Load() < want {
			return errors.New("the payments have stopped")
		}
		return nil
	}))
}

func TestIdempotencyOnAllNodes(t *testing.T) {
	rounds(t, 1, 1)
	c := startCluster(t, 3)
	b := c.serveBank()

	p := c.startPayers()
	c.awaitMorePayments(p)
	p.stop()
	c.awaitPayment(c.nodes, "key-0", "replayed")

	// The exchange outlasts its client.
	leave := c.holdPayment(b, c.nodes[0], "held")
	leave()
	c.awaitPayment(c.nodes, "held", "409")
	close(b.releaseOf("held"))
	c.awaitPayment(c.nodes, "held", "replayed")

	b.checkAtMostOnce(t)
}

func TestIdempotencyThroughKills(t *testing.T) {
	rounds(t, 1, 1)
	c := startCluster(t, 3)
	b := c.serveBank()
	c.awaitPayment(c.nodes, "before", "replayed")
	p := c.startPayers()

	for _, role := range []string{"follower", "leader"} {
		victim := c.awaitLeader()
		if role == "follower" {
			victim = c.followers(victim)[0]
		}
		survivors := c.others(victim)
		c.awaitMorePayments(p)

		onSurvivor := "held by a survivor of the " + role
		c.holdPayment(b, victim, "held by the "+role)
		c.holdPayment(b, survivors[0], onSurvivor)
		c.must(victim.kill())
		close(b.releaseOf(onSurvivor))

		c.awaitPayment(survivors, onSurvivor, "replayed")
		c.awaitMorePayments(p)
		c.must(victim.start())
		c.awaitComplete(3)
	}

	p.stop()
	c.awaitPayment(c.nodes, "held by the follower", "unknown")
	c.awaitPayment(c.nodes, "held by the leader", "unknown")
	c.awaitPayment(c.nodes, "before", "replayed")
	b.checkAtMostOnce(t)
}

// The leader is cut off while it forwards a request, and still reaches the clients and the upstream.
func TestIdempotencyThroughPartition(t *testing.T) {
	rounds(t, 1, 1)
	c := startNetwork(t, 3)
	b := c.serveBank()
	c.awaitPayment(c.nodes, "before", "replayed")
	p := c.startPayers()
	c.awaitMorePayments(p)

	alone := c.awaitLeader()
	majority := c.others(alone)
	c.holdPayment(b, alone, "held")
	c.net.cut([]*node{alone}, majority)
	close(b.releaseOf("held"))

	for _, key := range []string{"during", "before"} {
		if got := alone.pay(t.Context(), key); got != "503" || b.count("during") != 0 {
			t.Errorf("%s without a leader: got %s, want 503 and no execution", key, got)
		}
	}
	c.awaitPayment(majority, "during", "replayed")
	c.awaitPayment(majority, "held", "unknown")
	c.awaitMorePayments(p)

	// The node stores the result as soon as it can.
	c.net.heal()
	c.awaitPayment(c.nodes, "held", "replayed")
	c.awaitPayment(c.nodes, "during", "replayed")
	c.awaitMorePayments(p)
	p.stop()
	b.checkAtMostOnce(t)
}

// BenchmarkIdempotency compares requests with new keys to writes of documents by a module, each from 128 clients that
// are spread over three nodes. A request takes two writes.
func BenchmarkIdempotency(b *testing.B) {
	c := startCluster(b, 3)
	c.putCollection(collection)
	c.put("module/default/write", map[string]any{"payload": []byte(`import { addDocument } from "dgate/state";
		export const requestHandler = async (ctx) => {
			await addDocument({ collection: "` + collection + `", id: ctx.pathParam("id"), data: "x".repeat(200) });
			return new Response("written");
		};`)})
	c.put("route/default/write", map[string]any{
		"paths": []string{"/write/{id}"}, "methods": []string{"POST"}, "modules": []string{"write"},
	})
	c.serveBank()

	const requests = 10_000 // in each round, so that the two take turns
	var writing, paying time.Duration
	for b.Loop() {
		writing += c.timeRequests(requests, "written", func(n *node, id string) string { return n.act("write", id) })
		paying += c.timeRequests(requests, "first", func(n *node, id string) string { return n.pay(b.Context(), id) })
	}

	b.ReportMetric(float64(b.N*requests)/writing.Seconds(), "writes/s")
	b.ReportMetric(float64(b.N*requests)/paying.Seconds(), "requests/s")
	b.ReportMetric(100*writing.Seconds()/paying.Seconds(), "%-of-writes")
}

// timeRequests divides requests among 128 clients. Each has a new random ID, and must get want.
func (c *cluster) timeRequests(requests int, want string, send func(n *node, id string) string) time.Duration {
	const clients = 128
	began := time.Now()

	var wg sync.WaitGroup
	for first := range clients {
		wg.Go(func() {
			n := c.nodes[first%len(c.nodes)]
			for i := first; i < requests; i += clients {
				if got := send(n, rand.Text()); got != want {
					c.t.Errorf("on %s: got %s, want %s", n.name, got, want)
					return
				}
			}
		})
	}
	wg.Wait()
	return time.Since(began)
}

package ratelimit

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// network connects limiters in virtual time.
type network struct {
	t         *testing.T
	roundTrip time.Duration
	nodes     sync.Map // of *Limiter by name
	links     sync.Map // of a semaphore by sender and receiver, whose messages share one connection
	bytes     atomic.Int64
}

func newNetwork(t *testing.T, roundTrip time.Duration) *network {
	return &network{t: t, roundTrip: roundTrip}
}

func (n *network) join(name string, l *Limiter) (kill func()) {
	ctx, cancel := context.WithCancel(n.t.Context())
	var sharing sync.WaitGroup
	n.nodes.Store(name, l)
	sharing.Go(func() { l.Share(ctx, member{n, name}) })
	n.t.Cleanup(sharing.Wait)
	return func() {
		n.nodes.Delete(name)
		cancel()
		sharing.Wait()
	}
}

type member struct {
	*network
	name string
}

func (m member) Others() (names []string) {
	for name := range m.nodes.Range {
		if name != m.name {
			names = append(names, name.(string))
		}
	}
	return names
}

func (m member) Tell(ctx context.Context, to string, message []byte) error {
	m.bytes.Add(int64(len(message)))
	link, _ := m.links.LoadOrStore([2]string{m.name, to}, make(chan bool, 1))
	link.(chan bool) <- true
	time.Sleep(time.Duration(len(message)) * time.Microsecond) // 1 MB/s
	<-link.(chan bool)
	time.Sleep(m.roundTrip / 2)
	defer time.Sleep(m.roundTrip / 2)

	l, found := m.nodes.Load(to)
	if !found || ctx.Err() != nil {
		return context.Canceled
	}
	return l.(*Limiter).Hear(m.name, message)
}

// countAndBill counts and bills one request against a monthly quota.
func countAndBill(l *Limiter, consumer, plan string) {
	l.Take(NewKey(consumer), Months().Rule(MaxLimit))
	e := quotaEntry(Account{Consumer: consumer}, Months())
	e.Plan = plan
	l.AddTotal(e, Amounts{Used: 1})
}

// servedRequests returns the lower of a consumer's counter and total.
func servedRequests(l *Limiter, consumer string) int64 {
	all, _ := l.Totals("a", time.Now(), Span{})
	for _, total := range all {
		if total.Consumer == consumer {
			return min(total.Used, l.Used(NewKey(consumer), total.Period))
		}
	}
	return 0
}

// limiterAfterStarts returns a limiter that knows of one request to each of many earlier processes.
func limiterAfterStarts(starts int) *Limiter {
	l := New()
	for range starts {
		earlier := New()
		countAndBill(earlier, "history", "")
		earlier.Backup(l.Restore)
	}
	return l
}

// With a round trip of up to 300 ms, a peer learns a count within a second, whatever the cluster's history, and also
// during a full exchange.
func TestSharingKeepsUp(t *testing.T) {
	t.Parallel()
	for i := range 4 {
		random, roundTrip := seedtest.Rand(1, uint64(i)), 300*time.Millisecond
		if i > 0 {
			roundTrip = time.Duration(1+random.IntN(300)) * time.Millisecond
		}

		t.Run(roundTrip.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, a, b := newNetwork(t, roundTrip), limiterAfterStarts(50+random.IntN(100)), New()
				for user := range 2500 { // a snapshot that takes over a second
					e := quotaEntry(Account{User: strconv.Itoa(user)}, Months())
					e.Namespace = strings.Repeat("n", 500)
					a.AddTotal(e, Amounts{Used: 1})
				}

				n.join("b", b)
				n.join("a", a)
				kill := n.join("edge", New())
				synctest.Wait()
				var checks sync.WaitGroup

				for count := range int64(150) {
					time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond)
					switch random.IntN(40) {
					case 0:
						a.saveAndResendAll()
					case 1:
						kill()
						kill = n.join(strconv.Itoa(random.IntN(2)), New())
					}

					countAndBill(a, "ada", strconv.Itoa(random.IntN(5)))
					checks.Go(func() {
						time.Sleep(time.Second)
						if servedRequests(b, "ada") <= count {
							t.Errorf(
								"a second after request %d, the peer knows of %d",
								count+1,
								servedRequests(b, "ada"),
							)
						}
					})
				}

				checks.Wait()
			})
		})
	}
}

// A new edge gets the history in a few round trips, and its departure does not have the history sent again.
func TestEdgeComesAndGoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, edge := newNetwork(t, 80*time.Millisecond), New()
		n.join("a", limiterAfterStarts(100))
		n.join("b", New())
		time.Sleep(learned)
		kill := n.join("edge", edge)
		time.Sleep(time.Second)
		if servedRequests(edge, "history") != 100 {
			t.Errorf("the edge knows of %d requests, want 100", servedRequests(edge, "history"))
		}

		countAndBill(edge, "ada", "")
		time.Sleep(learned)
		n.bytes.Store(0)
		kill()
		time.Sleep(learned)
		if n.bytes.Load() == 0 || n.bytes.Load() > 500 {
			t.Errorf("the departure has moved %d bytes, want only the edge's counts", n.bytes.Load())
		}
	})
}

package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

func newObservedReporter() (*memoryReporter, *observer.ObservedLogs) {
	core, logs := observer.New(zap.InfoLevel)
	logger := zap.New(core)
	return &memoryReporter{events: new(event.Log), logger: func() *zap.Logger { return logger }}, logs
}

func shortReading() memory.Reading {
	return memory.Reading{Used: 90 << 20, Limit: 100 << 20}
}

func TestShortageIsAnEventUntilItEnds(t *testing.T) {
	p, _ := newObservedReporter()
	expectFailing := func(when string, want ...string) {
		t.Helper()
		var got []string
		for _, e := range p.events.Failing() {
			got = append(got, e.Summary())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("failing %s (-want +got):\n%s", when, diff)
		}
	}

	const begin = "memory failing: the node is short of memory: it uses 90 MiB of 100 MiB"
	const largest = "; largest: step llm of route shop/chat (20 MiB), step cache (10 MiB), module site.js (1.0 MiB)"
	p.reportShort(shortReading(), []memory.Holding{
		{Namespace: "shop", Route: "chat", Policy: "llm", Bytes: 20 << 20},
		{Policy: "cache", Bytes: 10 << 20},
		{Module: "site.js", Bytes: 1 << 20},
	})
	expectFailing("at the beginning", begin+largest)

	p.reportFreed([]memory.Owner{{Policy: "cache"}}, 10<<20)
	p.reportFreed([]memory.Owner{{Namespace: "shop", Module: "small"}}, 1<<20)
	expectFailing("after freeing caches and small VMs", begin+largest)

	p.reportFreed([]memory.Owner{{Namespace: "shop", Module: "leaky"}}, 40<<20)
	expectFailing("after freeing large VMs", begin+"; replacing the VMs of module shop/leaky freed 40 MiB"+largest)

	p.reportEnd()
	expectFailing("at the end")
}

func TestWavesOfShortagesAreCountedButRarelyLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, logs := newObservedReporter()

		// The time is that of synctest.
		for range 10 {
			p.reportShort(shortReading(), nil)
			p.reportFreed([]memory.Owner{{Policy: "cache"}}, 1<<20)
			p.reportFreed([]memory.Owner{{Module: "small"}}, 1<<20)
			p.reportFreed([]memory.Owner{{Module: "leaky"}}, 40<<20)
			time.Sleep(5 * time.Second)

			p.reportEnd()
			time.Sleep(time.Second)
		}

		got := map[string]int{}
		for _, entry := range logs.All() {
			got[entry.Message]++
		}
		want := map[string]int{msgShort: 2, msgFreedCaches: 2, msgFreedLittle: 2, msgFreedMuch: 2, msgEnoughMemory: 2}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("log entries in a minute (-want +got):\n%s", diff)
		}

		if got, want := p.shortTime(), 50*time.Second; got != want {
			t.Errorf("shortTime() = %v, want %v", got, want)
		}
	})
}

func TestFreedOwnersAreListedBriefly(t *testing.T) {
	var owners []memory.Owner
	for _, name := range []string{"a", "a", "b", "c", "d", "e", "f", "g"} {
		owners = append(owners, memory.Owner{Module: name})
	}

	const want = "module a, module b, module c, module d, module e and 2 more"
	if got := describeOwners(owners); got != want {
		t.Errorf("describeOwners() = %q, want %q", got, want)
	}
}

package ratelimit

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

const many = 100_000

// clientNames returns the names of many clients.
func clientNames() []string {
	names := make([]string, many)
	for i := range names {
		names[i] = "client" + strconv.Itoa(i)
	}
	return names
}

func keyOf(client string) Key {
	return NewKey("route", "default", "orders", "", "1m0s ", "this user", client)
}

// BenchmarkDecision is what the policy asks for each request, the key included.
func BenchmarkDecision(b *testing.B) {
	names := clientNames()
	for _, bb := range []struct {
		name         string
		limit, count int
	}{{"passes", MaxLimit, 1}, {"refused", 1, 1}, {"of 100,000 clients", MaxLimit, many}} {
		b.Run(bb.name, func(b *testing.B) {
			l, rule := New(), NewRule(bb.limit, 0, time.Minute)
			for _, name := range names[:bb.count] {
				l.Take(keyOf(name), rule)
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				l.Take(keyOf(names[i*7919%bb.count]), rule)
			}
		})
	}
}

// BenchmarkQuotas is a decision about a monthly quota, for one of a million consumers.
func BenchmarkQuotas(b *testing.B) {
	calendar, err := LoadCalendar("month", "Europe/Berlin")
	if err != nil {
		b.Fatal(err)
	}

	names := make([]string, 1_000_000)
	for i := range names {
		names[i] = "client" + strconv.Itoa(i)
	}
	before, l, claim := liveHeapBytes(), New(), Claim{Rule: calendar.Rule(MaxLimit), Cost: 1, Pool: UserPool}
	for _, name := range names {
		claim.Key = keyOf(name)
		l.Decide(&claim)
	}

	size := liveHeapBytes() - before
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		claim.Key = keyOf(names[i*7919%len(names)])
		l.Decide(&claim)
	}

	b.ReportMetric(float64(size)/1e6, "MB")
}

// BenchmarkCounters tells how much memory 100,000 counters take.
func BenchmarkCounters(b *testing.B) {
	names := clientNames()
	for nodes := range 3 {
		b.Run(fmt.Sprintf("%d nodes", nodes+1), func(b *testing.B) {
			rule := NewRule(100, 0, time.Minute)
			for b.Loop() {
				before := liveHeapBytes()
				l := New()
				for _, name := range names {
					l.Take(keyOf(name), rule)
				}

				for range nodes {
					other := New()
					for _, name := range names {
						other.Take(keyOf(name), rule)
					}
					_ = other.emitSnapshot(func(message []byte) error { return l.Hear("", message) })
				}

				b.ReportMetric(float64(liveHeapBytes()-before)/1e6, "MB")
				runtime.KeepAlive(l)
			}
		})
	}
}

func liveHeapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkMessages tells how many bytes another node is told of each client that was let through since the last time,
// once and in each part of the window.
func BenchmarkMessages(b *testing.B) {
	names := clientNames()[:1000]
	for _, times := range []int{1, keptParts} {
		b.Run(fmt.Sprintf("%d requests", times), func(b *testing.B) {
			rule, size := NewRule(100, 0, time.Minute), 0
			for b.Loop() {
				l := New()
				l.hasPeers.Store(true)
				for range times {
					l.epoch = l.epoch.Add(-time.Minute / windowParts) // time passes
					for _, name := range names {
						l.Take(keyOf(name), rule)
					}
				}
				size = 0
				l.encodeChanges(func(message []byte) { size += len(message) })
			}

			b.ReportMetric(float64(size)/float64(len(names)), "B/client")
		})
	}
}

// BenchmarkValkey is a limiter in Valkey or Redis, whose address DGATE_VALKEY has: an INCRBY and an EXPIRE for each
// decision, in one round trip.
func BenchmarkValkey(b *testing.B) {
	address := os.Getenv("DGATE_VALKEY")
	if address == "" {
		b.Skip("DGATE_VALKEY names no server")
	}

	conn, err := net.Dial("tcp", address)
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	r := bufio.NewReader(conn)

	memory := func() (bytes float64) {
		_, _ = fmt.Fprint(conn, "INFO memory\r\n")
		for bytes == 0 {
			line, err := r.ReadString('\n')
			if err != nil {
				b.Fatal(err)
			}
			if text, ok := strings.CutPrefix(line, "used_memory:"); ok {
				bytes, _ = strconv.ParseFloat(strings.TrimSpace(text), 64)
			}
		}

		_, _ = fmt.Fprint(conn, "ECHO done\r\n")
		for line := ""; line != "done\r\n"; {
			if line, err = r.ReadString('\n'); err != nil {
				b.Fatal(err)
			}
		}
		return bytes
	}

	size := 0
	take := func(name string) {
		key := "orders:" + name
		command := fmt.Sprintf(
			"*3\r\n$6\r\nINCRBY\r\n$%d\r\n%s\r\n$1\r\n1\r\n*3\r\n$6\r\nEXPIRE\r\n$%[1]d\r\n%s\r\n$2\r\n60\r\n",
			len(key),
			key,
		)

		size = len(command)
		_, _ = conn.Write([]byte(command))
		for range 2 {
			line, err := r.ReadString('\n')
			if err != nil || line[0] != ':' {
				b.Fatalf("reply to INCRBY or EXPIRE = %q, %v; want an integer", line, err)
			}
			size += len(line)
		}
	}

	before := memory()
	names := clientNames()
	for _, name := range names {
		take(name)
	}

	after := memory()
	for i := 0; b.Loop(); i++ {
		take(names[i*7919%many])
	}
	b.ReportMetric((after-before)/1e6, "MB")
	b.ReportMetric(float64(size), "B/decision")
}

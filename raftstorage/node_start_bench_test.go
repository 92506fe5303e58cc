//go:build unix

package raftstorage

import (
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// BenchmarkStart opens a store with 100,000 documents of 200 bytes and random IDs. It reports processor time, which
// depends little on the machine's load.
func BenchmarkStart(b *testing.B) {
	const documents, perCommand = 100_000, 20 // too few commands to cause a snapshot
	cfg := Config{Dir: b.TempDir(), SnapshotBytes: 1 << 40}
	n := start(b, cfg)
	write(b, n, putOp(b, &resource.Collection{Name: "c", Namespace: "default"}))
	data := fmt.Appendf(nil, "%q", strings.Repeat("x", 198))

	for range documents / perCommand {
		ops := make([]state.Op, perCommand)
		for i := range ops {
			ops[i] = putOp(b, &resource.Document{ID: rand.Text(), Collection: "c", Namespace: "default", Data: data})
		}
		write(b, n, ops...)
	}

	stop(b, n)
	measure := func(name string, crashed bool) {
		b.Run(name, func(b *testing.B) {
			var used time.Duration
			for b.Loop() {
				if crashed {
					if err := os.WriteFile(cfg.path("dirty"), nil, 0o600); err != nil {
						b.Fatal(err)
					}
				}

				before := processorTime()
				n := start(b, cfg)
				used += processorTime() - before
				b.StopTimer()
				if got := len(
					resourceNames(b, n, "document"),
				); got != documents ||
					(n.Status().Rebuilt != "") != crashed {
					b.Fatalf("%d documents, rebuilt: %q", got, n.Status().Rebuilt)
				}

				stop(b, n)
				b.StartTimer()
			}

			b.ReportMetric(float64(used.Milliseconds())/float64(b.N), "cpu-ms/op")
		})
	}

	measure("clean", false)
	measure("crash, from the log", true)
	n = start(b, cfg)
	write(b, n, service("s", "http://a"))
	if err := n.Snapshot(); err != nil {
		b.Fatal(err)
	}

	stop(b, n)
	measure("crash, from a snapshot", true)
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

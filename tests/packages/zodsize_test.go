package packages

import (
	"bytes"
	"runtime"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// zodImports are the ways to import zod that the manual has figures for, with the most that each may take.
var zodImports = []struct {
	name, statement string
	most            moduleSize
}{
	{"named", `import { z } from "zod"`, moduleSize{module: 5.0, vm: 2.0}},
	{"namespace", `import * as z from "zod"`, moduleSize{module: 4.0, vm: 2.0}},
	{"mini", `import * as z from "zod/mini"`, moduleSize{module: 1.0, vm: 0.5}},
}

const zodModule = `
	const Order = z.object({ item: z.string(), count: z.number(), tags: z.optional(z.array(z.string())) })
	export const test = () => Order.parse({ item: "tea", count: 2 })`

// moduleSize is the live heap of a module, in MiB.
type moduleSize struct {
	module float64 // the source, the compiled program and the first VM
	vm     float64 // each further VM
}

// The compiler removes what a module does not use of zod, but silently gives up on a bundle that it does not
// understand. So a new release of zod or esbuild can double the size.
func TestZodSize(t *testing.T) {
	mark.Thorough(t)
	for _, tt := range zodImports {
		t.Run(tt.name, func(t *testing.T) {
			got := measureModule(t, tt.statement+zodModule)
			t.Logf("%.2f MiB, and %.2f MiB for each further VM", got.module, got.vm)

			if got.module > tt.most.module {
				t.Errorf("the module takes %.2f MiB, want at most %.1f", got.module, tt.most.module)
			}
			if got.vm > tt.most.vm {
				t.Errorf("each further VM takes %.2f MiB, want at most %.1f", got.vm, tt.most.vm)
			}
		})
	}
}

func BenchmarkZodSize(b *testing.B) {
	for _, tt := range zodImports {
		b.Run(tt.name, func(b *testing.B) {
			var size moduleSize
			for b.Loop() {
				size = measureModule(b, tt.statement+zodModule)
			}

			b.ReportMetric(size.module, "MiB/module")
			b.ReportMetric(size.vm, "MiB/vm")
		})
	}
}

// measureModule bundles and loads a module.
func measureModule(tb testing.TB, code string) (size moduleSize) {
	tb.Helper()
	engine := newEngine(tb)
	file := npm.File{Path: "cases/measured.ts", Code: []byte(code), MaxBundleSize: resource.MaxModuleSize}
	bundle, _, err := file.Bundle()
	if err != nil {
		tb.Fatal(err)
	}

	// The first module also pays for what all modules share, so a second one is measured.
	borrowVMs(tb, loadModule(tb, engine, "first", bundle), 1)

	before := liveMiB()
	pool := loadModule(tb, engine, "second", bundle)
	borrowVMs(tb, pool, 1)
	withOneVM := liveMiB()

	const furtherVMs = 8
	borrowVMs(tb, pool, furtherVMs)
	size = moduleSize{module: withOneVM - before, vm: (liveMiB() - withOneVM) / furtherVMs}

	runtime.KeepAlive(bundle)
	return size
}

// loadModule compiles a bundle, and returns a pool that lasts until the test ends.
func loadModule(tb testing.TB, engine *js.Engine, name string, bundle []byte) *js.Pool {
	tb.Helper()
	code := append([]byte("/* "+name+" */"), bundle...) // modules with the same code would share a program
	program, err := engine.Compile(tb.Context(), []js.Source{{Name: name, Lang: js.JavaScript, Code: code}}, limits)
	if err != nil {
		tb.Fatal(err)
	}

	pool := engine.NewPool(program, limits, nil)
	tb.Cleanup(pool.Close)
	return pool
}

// borrowVMs takes VMs from a pool until the test ends.
func borrowVMs(tb testing.TB, pool *js.Pool, count int) {
	tb.Helper()
	for range count {
		vm, err := pool.Get(tb.Context())
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { pool.Put(vm) })
	}
}

// liveMiB returns the size of the live heap. It first waits for esbuild, which keeps the result of a build in a
// goroutine for a moment.
func liveMiB() float64 {
	stacks := make([]byte, 1<<20)
	for bytes.Contains(stacks[:runtime.Stack(stacks, true /* all */)], []byte("evanw/esbuild")) {
		<-time.After(10 * time.Millisecond)
	}

	runtime.GC()
	runtime.GC() // a sync.Pool survives one collection

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

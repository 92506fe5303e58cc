package host_test

import (
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/abort"
	"github.com/dgate-io/caddy-dgate/internal/js/host/encoding"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

// The order of closing, errors and aborts decides whether chunks are lost and whether promises settle.
func TestEndsOfStreams(t *testing.T) {
	h := hosttest.Host{
		Prelude: streamPrelude + `const tick = () => new Promise((done) => setTimeout(done));`,
		Globals: slices.Concat(stream.Globals(), abort.Globals(), encoding.Globals()),
	}

	h.Run(t, map[string]hosttest.Case{
		"an abort waits for the running write": {
			Code: `const log = []; let done, signal;
				const w = new WritableStream({ write(_, c) { signal = c.signal; return new Promise((r) => { done = r }) }, abort() { log.push("abort") } }).getWriter();
				w.write(1); await tick(); w.closed.catch(() => log.push("closed")); const aborted = w.abort("why"); await tick();
				log.push(signal.reason); done(); await aborted; await tick(); return log`,
			Want: `["why","abort","closed"]`,
		},
		"a running close wins over an abort": {
			Code: `const w = new WritableStream({ close: tick }).getWriter(); await tick(); await Promise.all([w.close(), w.abort("why"), w.closed]); return w.desiredSize`,
			Want: `0`,
		},
		"releasing rejects closed": {
			Code: `const w = new WritableStream().getWriter(), { closed } = w; w.releaseLock(); return fails(closed)`,
			Want: `"TypeError: the writer has released its lock"`,
		},
		"an aborted pipe writes what it has read": {
			Code: `const log = [], c = new AbortController(), sink = { write(x) { log.push(x); return tick().then(() => c.abort("why")) } };
				const source = new ReadableStream({ start(c) { c.enqueue(1); c.enqueue(2) } });
				return [await fails(source.pipeTo(new WritableStream(sink, { highWaterMark: 9 }), { signal: c.signal })), log]`,
			Want: `["why",[1,2]]`,
		},
		"a pipe closes a target without room": {
			Code: `let closed; await sends().pipeTo(new WritableStream({ close() { closed = true } }, { highWaterMark: 0 })); return closed`,
			Want: `true`,
		},
		"a pipe reports a failed cancel": {
			Code: `return fails(new ReadableStream({ pull(c) { c.enqueue(1) }, cancel() { throw "cancel" } }).pipeTo(new WritableStream({ write() { throw "write" } })))`,
			Want: `"cancel"`,
		},
		"pipeThrough of a locked stream": {
			Code: `const s = sends(); s.getReader(); s.pipeThrough(new TransformStream())`,
			Err:  `TypeError: pipeThrough: the stream is locked`,
		},
		"tee closes without a read": {
			Code: `await Promise.all(sends().tee().map((s) => s.getReader().closed)); return true`, Want: `true`,
		},
		"tee delivers the chunk before an error": {
			Code: `let c; const r = new ReadableStream({ start(x) { c = x } }).tee()[0].getReader(), first = r.read();
				await tick(); c.enqueue(1); c.error("why"); return [(await first).value, await fails(r.read())]`,
			Want: `[1,"why"]`,
		},
		"terminate in flush": {
			Code: `const t = new TransformStream({ flush(c) { c.terminate(); c.terminate() } }); await t.writable.close(); return all(t.readable)`,
			Want: `[]`,
		},
		"a transform fills its queue by size": {
			Code: `let c; const w = new TransformStream({ start(x) { c = x } }, undefined, new ByteLengthQueuingStrategy({ highWaterMark: 10 })).writable.getWriter();
				await w.write(new Uint8Array(4)); await w.write(new Uint8Array(4)); return c.desiredSize`,
			Want: `2`,
		},
		"a pipe waits for an asynchronous transform": {
			Code: `const transform = (x, c) => x % 2 ? c.enqueue(x) : tick().then(() => c.enqueue(x));
				return all(sends(1, 2, 3, 4, 5, 6).pipeThrough(new TransformStream({ transform })))`,
			Want: `[1,2,3,4,5,6]`,
		},
		"a transform that throws cancels the source": {
			Code: `let n = 0, why;
				const source = new ReadableStream({ pull(c) { c.enqueue(++n) }, cancel(e) { why = e } });
				const t = new TransformStream({ transform(x, c) { if (x > 3) throw "no"; c.enqueue(x) } });
				return [await Promise.all([fails(source.pipeTo(t.writable)), fails(all(t.readable))]), why]`,
			Want: `[["no","no"],"no"]`,
		},
		"a transform that drops chunks": {
			Code: `return all(sends(1, 2, 3).pipeThrough(new TransformStream({ transform(x, c) { if (x > 2) c.enqueue(x) } })))`,
			Want: `[3]`,
		},
	})
}

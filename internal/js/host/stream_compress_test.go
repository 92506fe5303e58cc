package host_test

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/encoding"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

func TestCompressionStream(t *testing.T) {
	streamHost := hosttest.Host{Globals: append(stream.Globals(), encoding.Globals()...), Prelude: streamPrelude + `
const bytes = (text) => new TextEncoder().encode(text);
const join = async (s) => Uint8Array.from((await all(s)).flatMap((c) => [...c]));
`}

	streamHost.Run(t, map[string]hosttest.Case{
		"there and back": {
			Code: `const list = [];
			for (const format of ["gzip", "deflate", "deflate-raw"]) {
				const small = await join(sends(bytes("a".repeat(50000)), bytes("é")).pipeThrough(new CompressionStream(format)));
				const back = await join(sends(small.slice(0, 5), small.slice(5)).pipeThrough(new DecompressionStream(format)));
				list.push([small.length < 500, back.length, new TextDecoder().decode(back.slice(-2))]);
			}
			return list`,
			Want: `[[true,50002,"é"],[true,50002,"é"],[true,50002,"é"]]`,
		},
		"large chunks": { // of 32 KiB, and one with the header
			Code: `let seed = 1;
			const noise = new Uint8Array(40000).map(() => (seed = seed * 48271 % 2147483647) % 64);
			return (await all(sends(noise).pipeThrough(new CompressionStream("gzip")))).length <= 3`,
			Want: `true`,
		},
		"a compressor keeps nothing of earlier streams": {
			Code: `const list = [];
			for (const format of ["gzip", "deflate", "deflate-raw"]) {
				const compress = (text) => join(sends(bytes(text)).pipeThrough(new CompressionStream(format)));
				const text = Array.from({ length: 300 }, (_, i) => i * i).join();
				const first = String(await compress(text));

				const canceled = new CompressionStream(format), writer = canceled.writable.getWriter();
				writer.write(bytes("secret")).catch(() => {});
				const closed = writer.close().catch(() => {});
				await canceled.readable.cancel();
				await closed;

				const [again] = await Promise.all([compress(text), compress("other" + text)]);
				list.push(String(again) === first);
			}
			return list`,
			Want: `[true,true,true]`,
		},
		"written before it is read": {
			Code: `const c = new CompressionStream("gzip"), w = c.writable.getWriter(); w.write(bytes("x")); w.close(); return (await join(c.readable)).slice(0, 2)`,
			Want: `{"0":31,"1":139}`,
		},
		"an unknown format": {
			Code: `new CompressionStream("br")`,
			Err:  `TypeError: CompressionStream: the format "br" is unknown, expected gzip, deflate or deflate-raw`,
		},
		"not compressed": {
			Code: `return fails(join(sends(bytes("this is no gzip")).pipeThrough(new DecompressionStream("gzip"))))`,
			Want: `"TypeError: DecompressionStream: invalid compressed data: gzip: invalid header"`,
		},
		"cut off": {
			Code: `const small = await join(sends(bytes("text")).pipeThrough(new CompressionStream("deflate"))); return fails(join(sends(small.slice(0, -2)).pipeThrough(new DecompressionStream("deflate"))))`,
			Want: `"TypeError: DecompressionStream: invalid compressed data: unexpected EOF"`,
		},
		"something behind it": {
			Code: `const small = await join(sends(bytes("text")).pipeThrough(new CompressionStream("gzip"))); return fails(join(sends(small, bytes("x")).pipeThrough(new DecompressionStream("gzip"))))`,
			Want: `"TypeError: DecompressionStream: invalid compressed data: unexpected trailing data"`,
		},
		"text": {
			Code: `const w = new CompressionStream("gzip").writable.getWriter(); return fails(w.write("text"))`,
			Want: `"TypeError: CompressionStream: expected bytes, got string"`,
		},
	})
}

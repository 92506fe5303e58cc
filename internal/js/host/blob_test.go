package host_test

import (
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/blob"
	"github.com/dgate-io/caddy-dgate/internal/js/host/encoding"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
	"github.com/dgate-io/caddy-dgate/internal/js/host/weburl"
)

func TestBlob(t *testing.T) {
	host := hosttest.Host{
		Globals: slices.Concat(
			[]js.Global{}, blob.Globals(), fetch.Globals(), stream.Globals(), encoding.Globals(), weburl.Globals(),
		),
	}

	host.Run(t, map[string]hosttest.Case{
		"parts": {
			Code: `const b = new Blob(["é", new Uint8Array([33]), new Blob(["x"]), 1], { type: "Text/Plain" });
			return [b.size, b.type, await b.text(), (await b.arrayBuffer()).byteLength, await b.slice(2, -1).text(), String(b), await new Response(b.stream()).text()]`,
			Want: `[5,"text/plain","é!x1",5,"!x","[object Blob]","é!x1"]`,
		},
		"a file": {
			Code: `const f = new File(["a"], "a.txt", { lastModified: 1 }); return [f.name, f.lastModified, f instanceof Blob, await f.text()]`,
			Want: `["a.txt",1,true,"a"]`,
		},
		"a subclass": {
			Code: `class Mine extends Blob { #n = 2; get twice() { return this.#n * this.size } } return new Mine(["abc"]).twice`,
			Want: `6`,
		},
		"no parts": {Code: `new Blob("text")`, Err: `TypeError: Blob: expected an array of strings, bytes and blobs`},
		"a form": {
			Code: `const f = new FormData(); f.append("a", 1); f.append("b", "2"); f.append("a", "3"); f.set("b", new Blob(["x"]), "b.txt");
			const before = [...f.keys(), f.getAll("a"), f.get("b").name, f.has("c"), f.get("c")]; f.set("a", "4"); f.delete("b"); return [before, [...f]]`,
			Want: `[["a","b","a",["1","3"],"b.txt",false,null],[["a","4"]]]`,
		},
		"sent and received": {
			Code: `const f = new FormData(); f.append('q"\n', "é\r\n--x"); f.append("file", new File([new Uint8Array([0, 255])], "a b.bin", { type: "x/y" }));
			const r = new Request("http://localhost/", { method: "POST", body: f }), again = await r.formData(), file = again.get("file");
			return [r.headers.get("content-type").split("=")[0], again.get('q"\n'), file.name, file.type, [...await file.bytes()]]`,
			Want: `["multipart/form-data; boundary","é\r\n--x","a b.bin","x/y",[0,255]]`,
		},
		"of a page": {
			Code: `return [...await new Response(new URLSearchParams("a=1+2&b=%C3%A9&a=%")).formData()]`,
			Want: `[["a","1 2"],["b","é"],["a","%"]]`,
		},
		"no form": {
			Code: `return new Response("{}").formData()`,
			Err:  `TypeError: formData: the body must be multipart/form-data or application/x-www-form-urlencoded, but its Content-Type is "text/plain;charset=UTF-8"`,
		},
		"cut off": {
			Code: `return new Response("--x\r\nContent-Disposition: form-data; name=a\r\n\r\nb", { headers: { "Content-Type": "multipart/form-data; boundary=x" } }).formData()`,
			Err:  `TypeError: formData: unexpected EOF`,
		},
		"no closing boundary": {
			Code: `const part = "--x\r\nContent-Disposition: form-data; name=a\r\n\r\nb\r\n", headers = { "Content-Type": "multipart/form-data; boundary=x" };
			return Promise.all(["", "--y--", part + "--x\r\n", part + "--x--", "--x--"].map((b) => new Response(b, { headers }).formData().then((f) => [...f].length, (e) => e.name)))`,
			Want: `["TypeError","TypeError","TypeError",1,0]`,
		},
		"lenient Content-Type": {
			Code: `const read = async (body, type) => (await new Response(body, { headers: { "Content-Type": type } }).formData()).get("a");
			const form = "--=_x\r\nContent-Disposition: form-data; name=a\r\n\r\nb\r\n--=_x--";
			return [await read(form, "multipart/form-data; boundary==_x; charset=utf-8"), await read(form, 'multipart/form-data; boundary="=_x"'), await read("a=b", "application/x-www-form-urlencoded; charset")]`,
			Want: `["b","b","b"]`,
		},
		"file name without quotes": {
			Code: `const names = "name=f; filename*=utf-8''%C3%A9%20(2).png";
			const body = "--a/b\r\nContent-Disposition: form-data; " + names + "\r\n\r\nb\r\n--a/b--";
			const headers = { "Content-Type": "multipart/form-data; boundary=a/b" };
			return (await new Response(body, { headers }).formData()).get("f").name`,
			Want: `"é (2).png"`,
		},
		"compressed": {
			Code: `const small = new Response(new Blob(["text"]).stream().pipeThrough(new CompressionStream("gzip")));
			return new Response(small.body.pipeThrough(new DecompressionStream("gzip"))).text()`,
			Want: `"text"`,
		},
		"a blob as a body": {
			Code: `const r = new Response(new Blob(["x"], { type: "a/b" })), copy = r.clone(), b = await r.blob(); return [r.headers.get("content-type"), b.type, await b.text(), await copy.text()]`,
			Want: `["a/b","a/b","x","x"]`,
		},
	})
}

package host_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
)

func newRewriterHost(tb testing.TB) hosttest.Host {
	tb.Helper()
	client := fetch.New(fetch.Options{})
	tb.Cleanup(client.Close)
	return hosttest.Host{Globals: host.Globals(host.Deps{Fetch: client}), Prelude: `
		const html = { html: true }, seen = [], tick = () => new Promise((done) => setTimeout(done));
		const on = (page, selector, handlers) => new HTMLRewriter().on(selector, handlers).transform(new Response(page)).text();
		const each = (page, selector, element) => on(page, selector, { element });
		const all = (page, handlers) => new HTMLRewriter().onDocument(handlers).transform(new Response(page)).text();`}
}

func TestHTMLRewriterElements(t *testing.T) {
	newRewriterHost(t).Run(t, map[string]hosttest.Case{
		"order": {
			Code: `return each("<p>x</p>", "p", (e) => e.before(1).before(2).after(8).after(7).prepend(4).prepend(3).append(5).append(6))`,
			Want: `"12<p>34x56</p>78"`,
		},
		"escaping": {
			Code: `return each("<p></p>", "p", (e) => e.append("<b>&").append("<b>&", html))`,
			Want: `"<p>&lt;b&gt;&amp;<b>&</p>"`,
		},
		"inner content": {
			Code: `return each("<p>a<b>b</b></p>c", "p", (e) => e.append(0).setInnerContent(1).append(2))`,
			Want: `"<p>12</p>c"`,
		},
		"replace": {
			Code: `return each("<i>a<i>b</i>c</i>d", "i", (e) => e.before(0).replace(1).after(e.removed))`,
			Want: `"01trued"`,
		},
		"remove": {
			Code: `return each("a<img>b<script>'</p>'</script>c", "img, script", (e) => e.remove())`, Want: `"abc"`,
		},
		"keep content": {
			Code: `return each("<p>a<b>b</b></p>", "p", (e) => e.removeAndKeepContent())`, Want: `"a<b>b</b>"`,
		},
		"rename": {
			Code: `return each("<P  a>x</P ><p>y", "p", (e) => { e.tagName = e.tagName + "re" })`,
			Want: `"<pre  a>x</pre><pre>y</pre>"`,
		},
		"attributes": {
			Code: `await each("<a HREF='?a&amp;b' c>", "a", (e) => seen.push([...e.attributes], e.getAttribute("Href"), e.getAttribute("d"), e.hasAttribute("c"))); return seen`,
			Want: `[[["href","?a&amp;b"],["c",""]],"?a&amp;b",null,true]`,
		},
		"set attribute": {
			Code: `return each("<a  K='1' b=2 c c=3 >", "a", (e) => e.setAttribute("b", '"').removeAttribute("c").setAttribute("d", ""))`,
			Want: `"<a  K='1' b=\"&quot;\" d=\"\" >"`,
		},
		"duplicates": {Code: `return each("<a b=1 b=2>", '[b="2" s]', (e) => e.remove())`, Want: `"<a b=1 b=2>"`},
		"implied ends": {
			Code: `return each("<ul><li><p>a<li>b</ul><table><tr><td>c<td>d<tr><td>e</table>", "ul > li, tr > td", (e) => e.append("!"))`,
			Want: `"<ul><li><p>a!<li>b!</ul><table><tr><td>c!<td>d!<tr><td>e!</table>"`,
		},
		"namespaces": {
			Code: `await each("<svg><style><a/></style><foreignObject><a/></foreignObject><p></p><a>", "a", (e) => seen.push([e.namespaceURI.split("/").pop(), e.canHaveContent])); return seen`,
			Want: `[["svg",false],["xhtml",true],["xhtml",true]]`,
		},
		"end tag": {
			Code: `return each("<p>x</p>", "p", (e) => e.onEndTag(async (t) => { await tick(); t.before(t.name).after("z").name = "q" }))`,
			Want: `"<p>xp</q>z"`,
		},
		"async": {
			Code: `return new HTMLRewriter().on("p", new class { n = 0; async element(e) { await tick(); e.append(this.n++) } }).on("*", { element: (e) => e.append("!") }).transform(new Response("<p></p><p></p>")).text()`,
			Want: `"<p>0!</p><p>1!</p>"`,
		},
		"other content": {
			Code: `return each("<p></p>", "p", (e) => e.append(new Response("<b>"), html).append(new Response("<").body).append(new URL("http://a/")))`,
			Want: `"<p><b>&lt;http://a/</p>"`,
		},
		"promise": {
			Code: `return each("<p>", "p", (e) => e.append(tick()))`,
			Err:  `TypeError: HTMLRewriter: the content is a promise: await it in the handler`,
		},
		"late": {
			Code: `await each("<p>", "p", (e) => { seen.push(e) }); seen[0].remove()`,
			Err:  `TypeError: HTMLRewriter: this Element is no longer valid: use it only in its handler, and await asynchronous work there`,
		},
		"void end tag": {
			Code: `return each("<br>", "br", (e) => e.onEndTag(() => {}))`,
			Err:  `TypeError: HTMLRewriter: onEndTag: <br> has no end tag: check canHaveContent first`,
		},
		"attribute name": {
			Code: `return each("<p>", "p", (e) => e.setAttribute("a b", ""))`,
			Err:  `TypeError: HTMLRewriter: setAttribute: "a b" is not an attribute name`,
		},
		"tag name": {
			Code: `return each("<p>", "p", (e) => { e.tagName = "a>" })`,
			Err:  `TypeError: HTMLRewriter: tagName: "a>" is not a tag name`,
		},
		"selector": {
			Code: `new HTMLRewriter().on("a + b", {})`,
			Err:  `TypeError: HTMLRewriter.on: invalid selector "a + b": the combinator + is not supported`,
		},
		"handlers": {
			Code: `new HTMLRewriter().on("a", () => {})`,
			Err:  `TypeError: HTMLRewriter.on: expected an object with handlers, such as { text(chunk) {} }, got Function`,
		},
	})
}

func TestHTMLRewriterTextAndDocument(t *testing.T) {
	newRewriterHost(t).Run(t, map[string]hosttest.Case{
		"text": {
			Code: `await on("a<p>é&amp;<p>b<i>c</i></p>d", "p", { text: (t) => seen.push(t.lastInTextNode ? t.text + "|" : t.text) }); return seen.join("")`,
			Want: `"é&amp;|b|c|"`,
		},
		"change text": {
			Code: `return on("<p>a</p>", "p", { text: (t) => t.text && t.replace(t.text.toUpperCase()).before(1).after(2) })`,
			Want: `"<p>1A2</p>"`,
		},
		"comments": {
			Code: `return all("<!--a--><?b><!--c-->", { comments(c) { if (c.text === "c") c.remove(); else c.text += "!" } })`,
			Want: `"<!--a!--><!--?b!-->"`,
		},
		"bad comment": {
			Code: `return all("<!---->", { comments(c) { c.text = "-->" } })`,
			Err:  `TypeError: HTMLRewriter: text: the text would end the comment: it must not contain "-->" or "--!>", or start with ">" or "->"`,
		},
		"doctype": {
			Code: `await all('<!DOCTYPE html PUBLIC "p">', { doctype: (d) => seen.push({ ...d }) }); return seen`,
			Want: `[{"name":"html","publicId":"p","systemId":null}]`,
		},
		"end": {
			Code: `return all("", { async end(e) { await tick(); e.append("a").append("<b>", html) } })`,
			Want: `"a<b>"`,
		},
	})
}

func TestHTMLRewriterResponses(t *testing.T) {
	const source = `let input, canceled; const source = new ReadableStream({ start(c) { input = c }, cancel(reason) { canceled = reason } });`
	newRewriterHost(t).Run(t, map[string]hosttest.Case{
		"headers": {
			Code: `const r = new HTMLRewriter().transform(new Response("x", { status: 404, headers: { "Content-Length": "1", ETag: "a", "Content-Type": "text/html" } })); return [r.status, [...r.headers]]`,
			Want: `[404,[["content-type","text/html"]]]`,
		},
		"no body": {
			Code: `return new HTMLRewriter().transform(new Response(null, { status: 304 })).body`, Want: `null`,
		},
		"streams": {
			Code: source +
				`const out = new HTMLRewriter().on("p", { element: (e) => e.prepend(1) }).transform(new Response(source)).body.getReader(); input.enqueue("<p><b"); const { value } = await out.read(); await out.cancel("bye"); return [Buffer.from(value).toString(), canceled]`,
			Want: `["<p>1","bye"]`,
		},
		"failure": {
			Code: source +
				`input.enqueue("<p>"); return [await each(source, "p", async () => { throw "no" }).catch((e) => e), canceled]`,
			Want: `["no","no"]`,
		},
		"truncated": {
			Code: source + `input.error(new Error("cut")); return each(source, "p", () => {})`, Err: `Error: cut`,
		},
		"charset": {
			Code: `const page = new Response(Buffer.from("<p a=\xe9>\xe4</p>", "latin1"), { headers: { "Content-Type": "text/html; charset=ISO-8859-1" } });
				return Buffer.from(await new HTMLRewriter().on("[a=é]", { element: (e) => e.append(e.getAttribute("a") + "→") }).transform(page).arrayBuffer()).toString("latin1")`,
			Want: `"<p a=é>äé&#8594;</p>"`,
		},
		"UTF-16": {
			Code: `new HTMLRewriter().transform(new Response("", { headers: { "Content-Type": "text/html;charset=utf-16" } }))`,
			Err:  `TypeError: HTMLRewriter.transform: the charset "utf-16" is not supported, because it is not compatible with ASCII`,
		},
		"compressed": {
			Code: `new HTMLRewriter().transform(new Response("x", { headers: { "Content-Encoding": "br" } }))`,
			Err:  `TypeError: HTMLRewriter.transform: the response has Content-Encoding br: decompress the body and remove the header`,
		},
		"partial": {
			Code: `new HTMLRewriter().transform(new Response("x", { status: 206 }))`,
			Err:  `TypeError: HTMLRewriter.transform: a partial response cannot be rewritten: remove the Range header from the request`,
		},
		"string": {
			Code: `new HTMLRewriter().transform("x")`,
			Err:  `TypeError: HTMLRewriter.transform: expected a Response, or the upstream of a responseModifier`,
		},
	})
}

// BenchmarkHTMLRewriterLinks rewrites the 8,192 links of a page of 1 MiB.
func BenchmarkHTMLRewriterLinks(b *testing.B) {
	row := `<li class="item"><a href="/some/page">A link</a> <span>` + strings.Repeat("x", 60) + "</span></li>\n"
	h := newRewriterHost(b)
	b.SetBytes(int64(len(row)) * 8192)
	for b.Loop() {
		if _, err := h.Eval(b, fmt.Sprintf(
			`await each(%q.repeat(8192), "li a[href]", (e) => { e.setAttribute("href", "/en" + e.getAttribute("href")) })`,
			row,
		)); err != nil {
			b.Fatal(err)
		}
	}
}

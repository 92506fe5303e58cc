package markup_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/andybalholm/cascadia"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/html"

	"github.com/dgate-io/caddy-dgate/internal/js/host/htmlrewriter/markup"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func rewrite(rules []markup.Rule, chunks []string, limit int64, handle func(*markup.Unit)) (string, error) {
	r := markup.New(rules, limit, func(s string) string { return s })
	var out []byte
	for !r.Done() {
		u, err := r.Next()
		switch {
		case err != nil:
			return "", err
		case u != nil:
			handle(u)
		case r.NeedsInput() && len(chunks) > 0:
			r.Write([]byte(chunks[0]))
			chunks = chunks[1:]
		case r.NeedsInput():
			r.Close()
		}

		out = append(out, r.TakeOutput()...)
	}

	return string(out), nil
}

func rule(tb testing.TB, selector string, kinds markup.Kind) markup.Rule {
	tb.Helper()
	s, err := markup.ParseSelector(selector)
	if err != nil {
		tb.Fatal(err)
	}
	return markup.Rule{Selector: s, Kinds: kinds}
}

func pick[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

func chunksOf(doc string, size func() int) (chunks []string) {
	for doc != "" {
		n := min(size(), len(doc))
		chunks, doc = append(chunks, doc[:n]), doc[n:]
	}
	return chunks
}

// observe returns the units of a document and the output. With edit, it changes units in a way that depends only on
// their order.
func observe(tb testing.TB, chunks []string, edit bool) (units []string, out string) {
	tb.Helper()
	rng := rand.New(rand.NewPCG(1, 2))
	rules := []markup.Rule{
		rule(tb, "*", markup.Element), {Kinds: markup.Text | markup.Comment | markup.Doctype | markup.DocumentEnd},
	}

	out, err := rewrite(rules, chunks, 1<<30, func(u *markup.Unit) {
		units = append(units, fmt.Sprint(u.Kind, u.Name, u.Namespace, u.Text()))
		if u.Kind == markup.Element {
			u.OnEndTag = true
		}
		if n := rng.IntN(12); edit && n < 6 {
			[]func(*markup.Content){
				u.Before, u.After, u.Prepend, u.Append, u.Replace, u.SetInnerContent,
			}[n](&markup.Content{HTML: fmt.Sprintf("[%d]", len(units))})
		}
	})
	if err != nil {
		tb.Fatal(err)
	}

	return units, out
}

// checkSplits checks that splitting changes nothing, and that the output without edits is the input.
func checkSplits(tb testing.TB, doc string, splits ...[]string) {
	tb.Helper()
	for _, edit := range []bool{false, true} {
		wantUnits, want := observe(tb, []string{doc}, edit)
		if !edit && want != doc {
			tb.Fatalf("%.300q became %.300q", doc, want)
		}

		for _, chunks := range splits {
			if units, got := observe(tb, chunks, edit); got != want || !slices.Equal(units, wantUnits) {
				tb.Fatalf(
					"split into %.300q: got %.300q, want %.300q\n%.2000s", chunks[:min(len(chunks), 9)], got, want,
					cmp.Diff(wantUnits, units),
				)
			}
		}
	}
}

var fragments = strings.Split(
	`<p>|</p>|<LI a=b>|</ul>|<ul>|<div class='x>y' id = "é">|</DIV >|<br/>|<a href=/x/>|</a>|<script>|</script>|</script|<!--|-->|--!>|<!-->|`+
		`<style>|</style>|<textarea>|</textarea>|<title>|</title>|<svg>|</svg>|<g/>|<foreignObject>|<math>|<![CDATA[|]]>|<!DOCTYPE html>|<!doc|<?x?>|</>|</1>|<|</|>|"|`+
		"text|é€😀|&amp;|\r\n|\x00|\xff|<td>|<tr>|<table>|<script/>|<noscript>|</noscript>",
	"|",
)

func TestEverySplit(t *testing.T) {
	mark.Bulky(t)
	rng := seedtest.Rand(3, 4)
	for range 300 {
		doc := ""
		for range rng.IntN(16) {
			doc += pick(rng, fragments...)
		}
		splits := [][]string{chunksOf(doc, func() int { return 1 }), chunksOf(doc, func() int { return rng.IntN(9) })}
		for i := range len(doc) {
			splits = append(splits, []string{doc[:i], doc[i:]})
		}
		checkSplits(t, doc, splits...)
	}
}

// Scanning these tokens again for each byte would take hours.
func TestLargeTokensInSmallChunks(t *testing.T) {
	large := strings.Repeat("a < b ", 50_000)
	doc := "<script>" + large + "</script><!--" + large + "--><a b='" + large + "'>" + large
	checkSplits(t, doc, chunksOf(doc, func() int { return 3 }))
}

func TestLimits(t *testing.T) {
	for doc, want := range map[string]string{
		strings.Repeat("<b>x</b>", 20000): "",
		strings.Repeat("<li>x", 20000):    "",
		strings.Repeat("<b>", 16385):      "more than 16384 elements are open at once",
		strings.Repeat(
			"x", 101,
		): "a single tag, comment or text is larger than the 100 bytes that a script may buffer (limit body)",
	} {
		got := ""
		if _, err := rewrite(nil, chunksOf(doc, func() int { return 4000 }), 100, nil); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%.20s: got %q, want %q", doc, got, want)
		}
	}
}

// TestSelectors compares streaming matches with those of cascadia on the tree.
func TestSelectors(t *testing.T) {
	rng := seedtest.Rand(5, 6)
	for range 1000 {
		id := 0
		var tree func(depth int) string
		tree = func(depth int) (s string) {
			for range rng.IntN(depth) {
				id++
				name := pick(rng, "div", "span", "x-y")
				s += fmt.Sprintf(
					"<%s id=n%d %s>", name, id, pick(rng, "", `class="a b"`, "CLASS=b", `t="x, y]"`, "t=en-US"),
				) + tree(depth-1) + "</" + name + ">text"
			}
			return s
		}

		doc, selector := "<html><head></head><body>"+tree(5), ""
		for i := range 1 + rng.IntN(3) {
			if i > 0 {
				selector += pick(rng, " ", " > ", ">", " , ")
			}
			selector += pick(rng, "div", "SPAN", "x-y", "[id]", `\64 iv`, "*[id]") +
				pick(rng, "", "", ".a", ".a.b", "#n3", `[t="x, y]"]`, "[t|=en]", `[t^="EN" i]`,
					":first-child", ":first-of-type", ":nth-child(2)", ":nth-child(odd)", ":nth-child(-n + 2)",
					":nth-of-type(2n)", ":nth-child(3n-1)", ":not(.b, :first-child)")
		}

		var got, want []string
		root, _ := html.Parse(strings.NewReader(doc))
		for _, n := range cascadia.MustCompile(selector).MatchAll(root) {
			want = append(want, n.Attr[0].Val)
		}

		_, err := rewrite([]markup.Rule{rule(t, selector, markup.Element)}, []string{doc}, 1<<20, func(u *markup.Unit) {
			got = append(got, u.Attributes()[0].Value)
		})
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s in %s: got %v, %v; want %v", selector, doc, got, err, want)
		}
	}
}

func TestInvalidSelectors(t *testing.T) {
	for _, selector := range []string{
		"", "a,", "a >", "> a", "a + b", "a~b", "a:last-child", "a:has(b)", "a::before", "a[", "a[b='", ":not(",
		":not()", ":not(a b)", ":nth-child(x)", ":first-child(2)", `a\`, "a)", ".", strings.Repeat("a", 4097),
	} {
		if _, err := markup.ParseSelector(selector); err == nil {
			t.Errorf("%.20q was accepted", selector)
		}
	}
}

// TestAttributes edits odd tags. The tokenizer must find exactly the intended attributes in the result.
func TestAttributes(t *testing.T) {
	attributes := func(tag string) (map[string]string, bool) {
		z, all := html.NewTokenizer(strings.NewReader(tag)), map[string]string{}
		if z.Next() == html.ErrorToken || len(z.Raw()) != len(tag) {
			return nil, false
		}
		for _, a := range z.Token().Attr {
			all[a.Key] = a.Val
		}
		return all, true
	}

	rng, rules := seedtest.Rand(7, 8), []markup.Rule{rule(t, "x", markup.Element)}
	for range 20000 {
		tag := "<x "
		for range rng.IntN(10) {
			tag += pick(rng, "a", "B", " ", " ", "=", "/", `"`, `'`, ` c="1"`, " a=2", "\n")
		}

		want, ok := attributes(tag + ">")
		if !ok {
			continue
		}
		out, _ := rewrite(rules, []string{tag + ">"}, 1<<20, func(u *markup.Unit) {
			for range 1 + rng.IntN(3) {
				if name := pick(rng, "a", "b", "c"); rng.IntN(2) == 0 {
					u.RemoveAttribute(name)
					delete(want, name)
				} else {
					want[name] = `"> y`
					u.SetAttribute(name, want[name])
				}
			}
		})

		if got, _ := attributes(out); !cmp.Equal(got, want) {
			t.Fatalf("%q became %q, which has %q; want %q", tag+">", out, got, want)
		}
	}
}

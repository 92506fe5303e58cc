package host_test

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/weburl"
)

// nearlyPlainURL returns an ordinary URL into which something may have been inserted.
func nearlyPlainURL(random *rand.Rand) string {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	text := pick("http://", "https://") +
		pick("h", "api.example.com", "a-b.c1", "127.0.0.1", "1.a", "a.0x1", "1.2.3", "[::1]") +
		pick("", "", ":8", ":80", ":443", ":8080", ":65535") +
		pick("/", "/a/B.c", "//a/") +
		pick("", "?a=1&b=%20+c")

	for range random.IntN(3) {
		anyASCII := string(rune(random.IntN(128)))
		inserted := pick(anyASCII, pick(".", "..", "/..", "%2e", "-", "xn--", "0", "0x", "?", ":", "@", "ü"))
		at := random.IntN(len(text) + 1)
		text = text[:at] + inserted + text[at:]
	}
	return text
}

func TestPlainURLsAreWhatTheParserMakesOfThem(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var plain []string
	for range 10_000 {
		text := nearlyPlainURL(random)
		if _, ok := weburl.SplitPlain(text); ok {
			plain = append(plain, text)
		}
	}

	slices.Sort(plain)
	plain = slices.Compact(plain)
	if len(plain) < 500 {
		t.Fatalf("%d generated URLs are plain, want at least 500", len(plain))
	}
	list, err := json.Marshal(plain)
	if err != nil {
		t.Fatal(err)
	}

	// The parser ignores a leading space, which no plain URL has.
	h := urlHost
	h.Globals = slices.Concat(weburl.Globals(), fetch.Globals())
	h.Prelude = `const differing = (show) => ` + string(list) + `.filter((text) => show(text) !== show(" " + text))`
	h.Run(t, map[string]hosttest.Case{
		"in a URL":     {Code: `return differing((text) => Object.values(new URL(text)).join("|"))`, Want: `[]`},
		"in a Request": {Code: `return differing((text) => new Request(text).url)`, Want: `[]`},
		"after a change": {
			Code: `return differing((text) => {
				const url = new URL(text)
				url.searchParams.append("k", "v")
				url.hash = "f"
				return url.href
			})`,
			Want: `[]`,
		},
	})
}

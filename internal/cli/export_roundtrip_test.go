package cli_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// generator makes resources of texts that are hard to write down.
type generator struct{ *rand.Rand }

// pieces are what texts are made of, as they stand in JSON.
var pieces = []string{
	"a", "b c", " ", "é", "😀", `\ud83d`, `\ude00`, `\u0000`, `\u0007`, `\u0085`, `\u2028`, `\ufeff`, `\ufffd`, `\u007f`,
	`\u00a0`,
	`\n`, `\r`, `\t`, `\/`, `\\`, `\"`, "'", ": ", " #", "#", "- ", "-", "? ", "*", "&", "!", "|", ">", "%", "@", "`",
	"{", "}", "[", "]", ",",
	"<<", "=", "~", "null", "true", "yes", "n", "0", "1", "01", "0x1f", "0o7", "1_000", "1e3", ".5", "1:30",
	"2001-01-01", ".inf", "+1", "---", "...",
	"{env.HOME}", "{env.UNSET}", "{file.x}", "env.HOME", "${KEY}", "{$KEY}", "<", "**redacted**", "!!binary", "!json",
}

func (g generator) text() string {
	var b strings.Builder
	for range g.IntN(4) {
		b.WriteString(pieces[g.IntN(len(pieces))])
	}
	return `"` + b.String() + `"`
}

// tag is a text that can be a tag.
func (g generator) tag() string {
	return fmt.Sprintf(
		"%q",
		[]string{"yes", "1.10", "{env.HOME}", "${KEY}", "*", "#x", "null", "01", "a:b", "!x", "'", "\\"}[g.IntN(12)],
	)
}

// value is some JSON. Its keys differ, unless they may come twice.
func (g generator) value(depth int, twice bool) string {
	numbers := []string{"0", "-0", "1.50", "1e400", "12345678901234567890", "0.1E-7", "true", "null"}
	kind := g.IntN(6)
	switch {
	case depth == 0 || kind < 3:
		return g.text()
	case kind == 3:
		return numbers[g.IntN(len(numbers))]
	}

	var members []string
	for i := range g.IntN(5) {
		member := g.value(depth-1, twice)
		switch key := g.text(); {
		case kind == 4 && twice:
			member = key + " : " + member
		case kind == 4:
			member = fmt.Sprintf(`%s%d": %s`, key[:len(key)-1], i, member)
		}
		members = append(members, member)
	}
	if kind == 4 {
		return "{" + strings.Join(members, ", ") + "}"
	}

	return "[" + strings.Join(members, ",\n") + "]"
}

// resources is a file of JSON.
func (g generator) resources() string {
	lists := map[string][]string{"collections": {`{"name":"c"}`}}
	for i := range 20 {
		var code string
		_ = json.Unmarshal([]byte(g.text()), &code) // half a surrogate pair is not in a module
		code = base64.StdEncoding.EncodeToString(
			[]byte(
				[]string{"//", "\ufeff//", "//\xff"}[i%3] +
					strings.NewReplacer("\n", "", "\r", "", "\u2028", "").Replace(code),
			),
		)

		lists["modules"] = append(
			lists["modules"], fmt.Sprintf(`{"name":"m%d","payload":%q,"tags":[%s]}`, i, code, g.tag()),
		)
		lists["secrets"] = append(
			lists["secrets"], fmt.Sprintf(`{"name":"s%d","data":"x","tags":[%s,%s]}`, i, g.tag(), g.tag()),
		)

		lists["collections"] = append(
			lists["collections"], fmt.Sprintf(`{"name":"c%d","schema":{"const":%s}}`, i, g.value(3, false)),
		)
		lists["services"] = append(lists["services"], fmt.Sprintf(
			`{"name":"0%d","urls":["http://a/%d"],"requestTimeout":%d,"tags":[%s]}`, i, i, g.IntN(1e10), g.tag(),
		))

		lists["routes"] = append(lists["routes"], fmt.Sprintf(
			`{"name":"1e%d","paths":["/%d/{id:[0-9]{1,3}}","/é/%d"],"methods":[%s],"modules":["m%d"],"use":[{"module":"m0","options":{"o":%s}}]}`,
			i,
			i,
			i,
			[]string{`"*"`, `"GET","PROPFIND"`, `"PURGE"`}[i%3],
			i,
			g.value(2, false),
		))

		lists["namespaces"] = append(lists["namespaces"], fmt.Sprintf(`{"name":"n%d","tags":[%s]}`, i, g.tag()))
		lists["domains"] = append(lists["domains"], fmt.Sprintf(
			`{"name":"d%d","patterns":["*.%d.test"],"priority":%d,"tls":"off"}`, i, i, i-5,
		))
		lists["consumers"] = append(
			lists["consumers"], fmt.Sprintf(`{"name":"u%d","plan":"gold","data":%s}`, i, g.value(3, false)),
		)

		lists["keys"] = append(lists["keys"], fmt.Sprintf(
			`{"name":"k%d","consumer":"u%d","value":"0123456789abcdef%d","expiresAt":"2999-01-%02d"}`, i, i, i, i+1,
		))
	}

	var file []string
	for kind, items := range lists {
		file = append(file, fmt.Sprintf("%q: [%s]", kind, strings.Join(items, ",\n")))
	}
	return "{" + strings.Join(file, ",\n") + "}"
}

// Whatever is stored, an export of it says the same.
func TestExportRoundTrip(t *testing.T) {
	g := generator{seedtest.Rand(1, 0)}
	files := map[string]string{"some.json": g.resources()}
	var documents []string
	for i := range 60 {
		files[fmt.Sprint(i)] = g.value(4, true)
		documents = append(documents, fmt.Sprintf("doc mk %d collection=c data@=FILES/%d", i, i))
	}

	sh := newShell(t, files)
	sh.mustRun(t, "apply -f FILES/some.json")
	sh.mustRun(t, documents...)
	sh.mustRun(t, "export --documents --dir FILES/yaml", "export --documents --dir FILES/json -o json")
	for _, format := range []string{"yaml", "json"} {
		exported := sh.run(t, "export --documents -o "+format)
		if err := os.WriteFile(filepath.Join(sh.dir, "all."+format), []byte(exported.Stdout), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"all." + format, format} {
			want := result{0, "nothing to change; 242 resources are as listed\n", ""}
			if diff := cmp.Diff(want, sh.run(t, "diff --prune -f FILES/"+name)); diff != "" {
				t.Errorf("%s (-want +got):\n%s", name, diff)
			}
		}
	}
}

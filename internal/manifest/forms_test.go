package manifest

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// samples are files of each format that is read, with the same resources in both lists.
var samples = map[string]string{
	"f.yaml": `# a shop
services:
  - name: shop
    urls: [http://a, http://b]
    retries: 3
    tlsSkipVerify: true
    requestTimeout: 5s
documents:
  - id: ada
    collection: people
    data:
      name: Zoë 😀
      zip: 01067
      height: 1.75
secrets:
  - name: k
    data: "{file.key.txt}"
modules:
  - name: m
    payloadFile: m.ts
`,
	"f.json": `{
  "services": [{"name": "shop", "urls": ["http://a", "http://b"], "retries": 3, "tlsSkipVerify": true, "requestTimeout": "5s"}],
  "documents": [{"id": "ada", "collection": "people", "data": {"name": "Zoë 😀", "zip": "01067", "height": 1.75}}],
  "secrets": [{"name": "k", "data": "{file.key.txt}"}],
  "modules": [{"name": "m", "payloadFile": "m.ts"}]
}
`,
	"m.ts":    "// Zoë\nexport const requestHandler = () => {}\n",
	"key.txt": "öpen sesame",
}

// forms are how people and their programs write a file again. Each gives the same meaning.
var forms = map[string]func(string) string{
	"as it is":              func(s string) string { return s },
	"with a mark":           func(s string) string { return "\ufeff" + s },
	"in UTF-16":             encodedAs(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String),
	"in UTF-16, big endian": encodedAs(unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String),
	"with quoted values": func(s string) string {
		return strings.NewReplacer("retries: 3", `retries: "3"`, `"retries": 3`, `"retries": "3"`).Replace(s)
	},
	"with a point": func(s string) string {
		return strings.NewReplacer("retries: 3", `retries: 3.0`, `"retries": 3`, `"retries": 3.0`).Replace(s)
	},
	"with yes": func(s string) string { return strings.Replace(s, "tlsSkipVerify: true", "tlsSkipVerify: yes", 1) },
	"with escapes": func(s string) string {
		return strings.NewReplacer(`"http://a"`, `"http:\/\/a"`, `"Zoë 😀"`, `"Zo\u00eb \ud83d\ude00"`).Replace(s)
	},
	"as YAML 1.2":      func(s string) string { return strings.Replace(s, "# a shop", "%YAML 1.2\n---", 1) },
	"as two documents": func(s string) string { return strings.Replace(s, "documents:", "---\ndocuments:", 1) },
	"joined":           func(s string) string { return strings.Replace(s, "documents:", "---\n\ufeffdocuments:", 1) },
	"with other names": func(s string) string {
		return strings.ReplaceAll(s, "payloadFile", "payload_file")
	},
}

func encodedAs(encode func(string) (string, error)) func(string) string {
	return func(s string) string {
		encoded, err := encode(s)
		if err != nil {
			panic(err)
		}
		return encoded
	}
}

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	for name, content := range files {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// A file means the same in whatever form it is saved, and the files that it names too.
func TestFileMeansTheSameHoweverSaved(t *testing.T) {
	t.Chdir(t.TempDir())
	read := func(file string) []string {
		t.Helper()
		objs, err := Load([]string{file}, environment)
		if err != nil {
			t.Fatal(err)
		}

		var all []string
		for _, o := range objs {
			data, err := resource.Encode(o.Object)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, string(data))
		}

		return all
	}

	writeFiles(t, samples)
	want := read("f.yaml")
	if len(want) != 4 || !strings.Contains(strings.Join(want, ""), `{"name":"Zoë 😀","zip":"01067","height":1.75}`) {
		t.Fatalf("read %s", want)
	}

	for form, write := range forms {
		again := map[string]string{}
		for name, content := range samples {
			again[name] = write(content)
		}
		writeFiles(t, again)
		for _, file := range []string{"f.yaml", "f.json"} {
			if diff := cmp.Diff(want, read(file)); diff != "" {
				t.Errorf("%s %s (-want +got):\n%s", file, form, diff)
			}
		}
	}
}

// What cannot mean the same is refused, with its cause, place and cure.
func TestBadlySavedFilesAreRejected(t *testing.T) {
	t.Chdir(t.TempDir())
	old := encodedAs(charmap.Windows1252.NewEncoder().String)
	for name, tt := range map[string]struct {
		file  string
		write func(string) string
		want  string
	}{
		"an old encoding": {
			"f.yaml",
			func(s string) string { return old(strings.ReplaceAll(s, " 😀", "")) },
			"f.yaml:12: this is not valid UTF-8; save the file as UTF-8",
		},
		"code in one": {
			"m.ts",
			old,
			"f.yaml:20: module: payloadFile: line 1: this is not valid UTF-8; save the file as UTF-8",
		},
		"a secret of bytes": {
			"key.txt",
			func(string) string { return "\x00\xff\x01" },
			"f.yaml:17: secret: data: line 1: this has a zero byte, like UTF-32 or UTF-16 without a byte order mark; save the file as UTF-8",
		},
		"Markdown": {
			"f.yaml",
			func(s string) string { return "```yaml\n" + s },
			"f.yaml:1: ``` is a Markdown code fence: remove these lines",
		},
		"tabs": {
			"f.yaml",
			func(s string) string { return strings.ReplaceAll(s, "  ", "\t") },
			"f.yaml:3: this line begins with a tab; YAML is indented with spaces",
		},
		"a web page": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "name: ", "name:\u00a0", 1) },
			"f.yaml:4: there is a no-break space (U+00A0) on this line or the one above; replace it with a regular space",
		},
		"backslashes": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "shop\n    urls", "\"C:\\shop\"\n    urls", 1) },
			`f.yaml:3: in double quotes, a backslash begins an escape; write '…' instead, or \\ for a backslash`,
		},
		"a colon": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "name: Zoë", "name: Zoë: ", 1) },
			`f.yaml:12: a string with ": " in it needs quotes`,
		},
		"no space": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "name: ", "name:", 1) },
			"f.yaml:4: on the line above, a space is missing after the colon",
		},
		"a tag": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "01067", "!include x", 1) },
			"f.yaml:13: document: this YAML tag is not supported: remove it; a string that begins with ! needs quotes",
		},
		"open quotes": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "5s", "'5s", 1) },
			"f.yaml:7: the quoted string that begins here is not closed",
		},
		"stars": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "[http://a", "[*.example.com", 1) },
			"f.yaml:4: a string that begins with * needs quotes (or else an anchor of that name is missing); " +
				"an anchor holds from its line to the next --- or the end of its file",
		},
		"braces": {
			"f.yaml",
			func(s string) string { return strings.Replace(s, "[http://a", "[/a/{id}", 1) },
			`f.yaml:4: between [ and its closing bracket, a string with { needs quotes, as in ["/hello/{name}"]`,
		},
		"a comment in JSON": {
			"f.json",
			func(s string) string { return strings.Replace(s, `  "doc`, "  // people\n  \"doc", 1) },
			"f.json:3: JSON has no comments; YAML comments begin with #",
		},
		"the date of export": {
			"f.json",
			func(s string) string { return "// exported today\n" + s },
			"f.json:1: JSON has no comments; YAML comments begin with #",
		},
		"NaN": {
			"f.json",
			func(s string) string { return strings.Replace(s, "1.75", "NaN", 1) },
			"f.json:3: NaN and Infinity are not valid JSON numbers; write null or a quoted string",
		},
		"a key twice": {
			"f.json",
			func(s string) string { return strings.Replace(s, "height", "zip", 1) },
			`f.json:3: document: duplicate key "zip"; first defined at line 3`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			writeFiles(t, samples)
			writeFiles(t, map[string]string{tt.file: tt.write(samples[tt.file])})
			list := "f.yaml"
			if strings.HasSuffix(tt.file, ".json") {
				list = tt.file
			}

			_, err := Load([]string{list}, environment)
			if err == nil {
				t.Fatal("it was accepted")
			}
			if diff := cmp.Diff(tt.want, err.Error()); diff != "" {
				t.Errorf("error (-want +got):\n%s", diff)
			}
		})
	}
}

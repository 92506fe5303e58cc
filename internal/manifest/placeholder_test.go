package manifest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
)

func readString(r Reader, file string) (Files, error) {
	r.LookupEnv, r.Stdin = environment, strings.NewReader(file)
	return r.Read([]string{Stdin})
}

func TestVariableError(t *testing.T) {
	dir := unpack(t, "-- empty.txt --\n")
	emptyFile := filepath.ToSlash(filepath.Join(dir, "empty.txt"))

	for file, want := range map[string]bool{
		`secrets: [{name: s, data: "{env.NOT_SET}"}]`:                            true,
		`secrets: [{name: s, data: "{env.EMPTY}"}]`:                              true,
		`routes: [{name: r, paths: [/], use: [{ip: {allow: "{env.NOT_SET}"}}]}]`: true,
		`secrets: [{name: s, data: "{file.` + emptyFile + `}"}]`:                 false,
	} {
		_, err := readString(Reader{UnrestrictedEnvNames: []string{"NOT_SET"}}, file)

		if _, got := errors.AsType[*VariableError](err); err == nil || got != want {
			t.Errorf("%s: %v is a VariableError: %t, want %t", file, err, got, want)
		}
	}
}

func TestLiteral(t *testing.T) {
	const secret = `secrets: [{name: s, data: "{env.API_KEY}", tags: ["{env.API_KEY}"], literal: %s}]`
	for literal, tag := range map[string]string{"true": "{env.API_KEY}", "yes": "{env.API_KEY}", "false": "hunter2"} {
		files, err := readString(
			Reader{UnrestrictedEnvNames: []string{"API_KEY"}}, strings.Replace(secret, "%s", literal, 1),
		)
		if err != nil {
			t.Fatal(err)
		}
		if got := files.Resources[0].Object.(*resource.Secret); got.Data != "hunter2" || got.Tags[0] != tag {
			t.Errorf("literal: %s: %+v", literal, got)
		}
	}

	_, err := readString(Reader{}, strings.Replace(secret, "%s", "[tags]", 1))
	if want := "stdin:1: secret: literal must be true or false"; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestWithoutSecrets(t *testing.T) {
	cert, _ := resourcetest.Certificate(t, "a.test")
	file := `
secrets: [{name: unset, data: "Bearer {env.UNSET}"}, {name: empty, data: "{env.EMPTY}"}, {name: set, data: "{env.API_KEY}"}]
keys: [{name: a, consumer: c, value: "{env.A}"}, {name: b, consumer: c, value: "{file.none/b}"}, {name: c, consumer: c, value: "{env.A}"}]
tokens: [{name: t, role: read, value: "{env.UNSET}"}]
domains:
  - {name: both, patterns: [a.test], key: "{file.none/key}", cert: "{file.none/cert}"}
  - {name: key, patterns: [a.test], key: "{file.none/key}", cert: ` + string(mustMarshalJSON(cert)) + "}\n"
	if _, err := readString(Reader{}, file); err == nil {
		t.Error("missing values are accepted by default")
	}

	files, err := readString(Reader{AllowMissingSecrets: true}, file)
	if err != nil {
		t.Fatal(err)
	}
	var values, hashes []string

	for _, r := range files.Resources {
		switch obj := r.Object.(type) {
		case *resource.Domain:
			values = append(values, obj.Cert, obj.PrivateKey)
		case *resource.Secret:
			values = append(values, obj.Data)
		case *resource.APIKey:
			hashes = append(hashes, obj.Hash)
		}
	}

	diff := cmp.Diff([]string{"", "", cert, resource.Redacted, resource.Redacted, resource.Redacted, "hunter2"}, values)
	if diff != "" {
		t.Errorf("values (-want +got):\n%s", diff)
	}
	if hashes[0] == hashes[1] || hashes[0] != hashes[2] {
		t.Errorf("keys must be equal exactly if their placeholders are: %q", hashes)
	}

	want := []string{"{env.A}", "{env.EMPTY}", "{env.UNSET}", "{file.none/b}", "{file.none/cert}", "{file.none/key}"}
	if diff := cmp.Diff(want, files.UnresolvedPlaceholders); diff != "" {
		t.Errorf("missing (-want +got):\n%s", diff)
	}
	for file, want := range map[string]string{
		`services: [{name: s, urls: ["http://{env.HOST}"]}]`:           "the environment variable HOST is not set",
		`domains: [{name: d, patterns: [a.test], cert: "{env.CERT}"}]`: "key is required with cert",
		`secrets: [{name: s, data: "${UNSET}"}]`:                       "unsupported placeholder",
	} {
		_, err := readString(Reader{AllowMissingSecrets: true, UnrestrictedEnvNames: []string{"HOST"}}, file)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", file, err, want)
		}
	}
}

func TestMissingClientCAKeepsDomainProtected(t *testing.T) {
	const file = `domains: [{name: d, patterns: [a.test], clientCA: "{env.UNSET}"}]`

	files, err := readString(Reader{AllowMissingSecrets: true}, file)
	if err != nil {
		t.Fatalf("reading for a check: got %v, want no error", err)
	}
	if got := files.Resources[0].Object.(*resource.Domain).ClientAuthMode(); got != resource.ClientAuthRequired {
		t.Errorf("reading for a check: got the mode %q, want required", got)
	}

	_, err = readString(Reader{AllowMissingSecrets: true, RequireCertificates: true}, file)
	if !errors.Is(err, errUnset) {
		t.Errorf("reading for a plan: got %v, want an error for the unset variable", err)
	}
}

// Code stays in the resource file if a file of its own would not be read back unchanged.
func TestWriteKeepsCodeInline(t *testing.T) {
	dir := unpack(
		t, "-- node_modules/tax/package.json --\n{}\n-- node_modules/tax/index.js --\nexport const rate = 1\n",
	)
	var objs []resource.Object

	for _, m := range [][2]string{
		{"price", `export { rate } from "tax"`}, {"tax", "export const rate = 2"}, {"Tax", "export const rate = 3"},
	} {
		objs = append(objs, &resource.Module{
			Name: m[0], Namespace: "n", Type: resource.TypeScript, Payload: []byte(m[1]),
		})
	}

	var names []string
	var out bytes.Buffer
	w := Writer{Dir: dir, File: func(name string, _ []byte) error { names = append(names, name); return nil }}
	if err := w.Write(&out, objs); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"modules/n/tax.ts"}, names); diff != "" ||
		strings.Count(out.String(), "payload: ") != 2 {
		t.Errorf("files (-want +got):\n%s\n%s", diff, &out)
	}
}

func TestMaxSize(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f.yaml")
	if err := os.WriteFile(name, []byte("routes: []"), 0o600); err != nil {
		t.Fatal(err)
	}
	for limit, ok := range map[int64]bool{9: false, 10: true} {
		if _, err := (Reader{MaxSize: limit}).Read([]string{name}); (err == nil) != ok {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

// An unquoted password may begin with any character that YAML gives a meaning. No error repeats it.
func TestErrorsOmitUnquotedSecrets(t *testing.T) {
	rejected := 0
	for _, first := range "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~" {
		for _, rest := range []string{"hunter2", "hunter2 x", "!hunter2", "hunter2: x"} {
			_, err := readString(Reader{}, "secrets:\n  - name: s\n    data: "+string(first)+rest+"\n")
			if err == nil {
				continue
			}
			rejected++
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%c%s: the error shows the secret: %v", first, rest, err)
			}
		}
	}
	if rejected == 0 {
		t.Error("no value was rejected")
	}
}

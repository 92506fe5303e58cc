package envfile

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func load(t *testing.T, content string) (values map[string]string, faults Faults, err error) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.WriteFile(".env", []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	values = map[string]string{}
	faults, err = Load([]string{".env"}, func(name, value string) error { values[name] = value; return nil })
	return values, faults, err
}

// The values are those that caddy environ --envfile prints, except that Caddy does not decode byte order marks.
func TestSyntax(t *testing.T) {
	type values = map[string]string
	for name, tt := range map[string]struct {
		file  string
		want  values
		fault string
	}{
		"plain": {
			"# comment\n\n  A=1  \nexport B=a b=c\nC=\nA=2", values{"A": "2", "B": "a b=c", "C": ""}, "",
		},
		"no expansion": {`A=$B ${C} \n`, values{"A": `$B ${C} \n`}, ""},
		"comment":      {"A=1 # one", values{"A": "1"}, ""},
		"quotes": {
			"A=\" a \"\nB='b \"c\"'\nC=\"a\\\"b\"", values{"A": " a ", "B": `b "c"`, "C": `a\"b`}, "",
		},
		"lines": {
			"A=\"a\\\"\r\n\r\n  b # c\\\\\"d\r\ne\"\r\nB=2\r\n", values{"A": "a\"\n\n  b # c\"d\ne", "B": "2"}, "",
		},
		"byte order mark":      {"\ufeffA=1", values{"A": "1"}, ""},
		"UTF-16":               {"\xff\xfeA\x00=\x001\x00", values{"A": "1"}, ""},
		"not ASCII":            {"A=\"жук 😀\"", values{"A": "жук 😀"}, ""},
		"last comment":         {"A=\"hunter\" # x\n", values{"A": "hunter"}, ""},
		"# in a value":         {"\nA=hunter#2\nB=2", values{"B": "2"}, ".env:2: the value of A has a #"},
		"# first":              {"A=#hunter", values{}, ".env:1: the value of A has a #"},
		"# in quotes":          {"A=\"hunter #2\"\nB=2", values{"B": "2"}, ".env:1: the value of A has a #"},
		"# in single quotes":   {`A='hunter#2'`, values{}, ".env:1: the value of A has a #"},
		"# in an earlier line": {"A=hunter#2\nA=3", values{"A": "3"}, ""},
		"comment past quote": {
			"A=\"hunter\" # x\nB=\"2\"\nC=3", values{"B": "2", "C": "3"}, ".env:1: the value of A has a comment after",
		},
		"unclosed": {"A='hunter\nB=2\n", values{}, ".env:1: the value of A has no closing quote"},
	} {
		t.Run(name, func(t *testing.T) {
			got, faults, err := load(t, tt.file)
			if diff := cmp.Diff(tt.want, got); err != nil || diff != "" {
				t.Errorf("loading %q: error %v, want none; values (-want +got):\n%s", tt.file, err, diff)
			}

			fault := ""
			if err := faults.Check("A", "B", "C"); err != nil {
				fault = err.Error()
			}
			if !strings.HasPrefix(fault, tt.fault) || (tt.fault == "") != (fault == "") {
				t.Errorf("loading gave the fault %q, want one that begins with %q", fault, tt.fault)
			}
			if strings.Contains(fault, "hunter") {
				t.Errorf("loading gave the fault %q, want it without the variable's value", fault)
			}
		})
	}
}

func TestErrors(t *testing.T) {
	for file, want := range map[string]string{
		"A=1\nhunter2":           ".env:2: expected KEY=VALUE",
		"# comment\rA=hunter\r":  ".env:1: a carriage return alone",
		"=hunter2":               ".env:1: expected KEY=VALUE",
		"A = hunter2":            ".env:1: the key contains a space",
		"A= hunter2":             ".env:1: there is whitespace after =",
		"A=1\nB=hunter\xfc":      ".env: line 2: this is not valid UTF-8; save the file as UTF-8",
		"A=1\r\nB\x00=\x002\x00": ".env: line 2: this has a zero byte",
		"\xff\xfeA\x00=\x001\x00\n\x00B=hunter\r\n": ".env:2: expected KEY=VALUE",
		"\ufeffA=1\n\ufeffB=hunter2":                ".env:2: this line has a byte order mark",
		strings.Repeat("#", maxSize+1):              "--envfile: .env is larger than",
	} {
		got, _, err := load(t, file)
		if err == nil {
			t.Errorf("loading %.20q = %v, want an error beginning with %q", file, got, want)
			continue
		}

		if !strings.HasPrefix(err.Error(), want) {
			t.Errorf("loading %.20q failed with %q, want an error beginning with %q", file, err, want)
		}
		if strings.Contains(err.Error(), "hunter") {
			t.Errorf("loading %.20q failed with %q, want an error without the variable's value", file, err)
		}
		if len(got) > 0 {
			t.Errorf("loading %.20q failed but gave the variables %v, want none", file, got)
		}
	}
}

func TestSetenv(t *testing.T) {
	t.Setenv("DGATE_TEST_EMPTY", "")
	t.Setenv("DGATE_TEST_UNSET", "")
	os.Unsetenv("DGATE_TEST_UNSET")
	for name, want := range map[string]string{"DGATE_TEST_EMPTY": "", "DGATE_TEST_UNSET": "first"} {
		for _, value := range []string{"first", "second"} {
			if err := Setenv(name, value); err != nil || os.Getenv(name) != want {
				t.Errorf("%s is %q, %v; want %q", name, os.Getenv(name), err, want)
			}
		}
	}
}

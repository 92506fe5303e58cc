package cli_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// TestSet: what is given changes, and everything else stays.
func TestSet(t *testing.T) {
	service := []string{"svc mk s urls=http://a retries=5 tags=x,y"}
	document := []string{"col mk users", `doc mk alice collection=users data:={"age":42,"at":{"home":1,"work":2}}`}
	const nothing = "input error: nothing to set; values are given as key=value\n"
	tests := map[string]struct {
		before []string
		line   string
		want   result
		show   string
		stored string // some of what show prints
	}{
		"a service": {
			service,
			"svc set s urls=http://b -o table",
			result{0, "NAME  NAMESPACE  URLS      RETRIES  TAGS\ns     default    http://b  5        x,y\n\n", ""},
			"svc get s -o table",
			"http://b  5        x,y",
		},
		"nothing": {service, "svc set s namespace=default", result{1, "", nothing}, "", ""},
		"what is not there": {
			nil, "svc set s retries=1", result{1, "", "404 error from server: service not found\n"}, "", "",
		},
		"a secret's tags": {
			[]string{"sec mk k data=hunter2"},
			"sec set k tags=x -o yaml",
			result{0, "", ""},
			"sec get k -o yaml",
			"data: '**redacted**'\ntags:\n  - x",
		},
		"a module's code": {
			[]string{"mod mk m payload@=FILES/m.js tags=x"},
			"mod set m payload@=FILES/m.ts -o table",
			result{0, "NAME  NAMESPACE  MODULETYPE  EDITION  TAGS\nm     default    typescript  2027     x\n\n", ""},
			"mod get m -o source",
			"let y: number",
		},
		"a document": {
			document,
			`doc set alice collection=users data:={"age":null,"at":{"home":3},"x":[1]}`,
			result{0, "", ""},
			"doc get alice collection=users -o table",
			`{"at":{"home":3,"work":2},"x":[1]}`,
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sh := newShell(t, map[string]string{"m.js": "let x", "m.ts": "let y: number"})
			sh.mustRun(t, tt.before...)
			got := sh.run(t, tt.line)
			if tt.want.Code == 0 && tt.want.Stdout == "" { // what is stored says it all
				got.Stdout = ""
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", tt.line, diff)
			}

			if tt.show == "" {
				return
			}
			if got := sh.run(t, tt.show); !strings.Contains(got.Stdout, tt.stored) {
				t.Errorf("%s lacks %q: %+v", tt.show, tt.stored, got)
			}
		})
	}
}

// What somebody else changes between reading and writing is not lost.
func TestSetKeepsConcurrentChange(t *testing.T) {
	handler := admintest.New(t).Handler()
	direct := httptest.NewServer(handler)
	t.Cleanup(direct.Close)
	other := &shell{url: direct.URL, dir: t.TempDir()}
	other.mustRun(t, "svc mk s urls=http://a")

	between := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			other.mustRun(t, "svc set s tags=x")
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(between.Close)

	sh := &shell{url: between.URL, dir: t.TempDir()}
	if got := sh.run(t, "svc set s retries=1"); got.Code != 1 ||
		!strings.Contains(got.Stderr, "it was modified concurrently") {
		t.Errorf("set during another change = %+v, want exit code 1 and 'modified concurrently'", got)
	}
	if got := other.run(t, "svc get s -o table"); !strings.Contains(got.Stdout, "http://a  3        x") {
		t.Errorf("after the refused set the service is %q, want 3 retries and the other change's tag x", got.Stdout)
	}
}

// A create replaces everything, and says what that was.
func TestCreateReportsWhatItReplaces(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "svc mk s urls=http://a retries=5 tags=x", "sec mk k data=a")
	for _, tt := range []struct{ line, want string }{
		{"svc mk s urls=http://a", "replaced service default/s: retries (was 5), tags (was [\"x\"])\n"},
		{"svc mk s urls=http://a", ""},
		{"svc mk s urls=http://a tags=y", "replaced service default/s: tags (was not set)\n"},
		{"sec mk k data=b tags=y", "replaced secret default/k: tags (was not set)\n"},
	} {
		if got := sh.run(t, tt.line); got.Code != 0 || got.Stderr != tt.want {
			t.Errorf("%s: %+v, want %s", tt.line, got, tt.want)
		}
	}
}

func TestSetNeedsUnits(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "service create s urls=http://a.test", "service set s connectTimeout=30ns")
	sh.mustRun(t, "service set s requestTimeout:=30000000000") // the stored 30 is not an error
	for _, line := range []string{"service set s requestTimeout:=30", "service set s requestTimeout:=30 --dry-run"} {
		if got := sh.run(t, line); got.Code != 1 || !strings.Contains(got.Stderr, "requestTimeout needs a unit") {
			t.Errorf("%s = %+v, want exit code 1 and 'requestTimeout needs a unit'", line, got)
		}
	}
}

package builtin

import (
	"sync/atomic"
	"testing"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
	"github.com/dgate-io/caddy-dgate/internal/js/regex"
)

// loadingHost is a VM that runs top-level code, as far as the RegExp constructor needs it.
type loadingHost struct{ Host }

func (loadingHost) HasLoaded() bool                        { return false }
func (loadingHost) WarnAboutPattern(regex.OriginalPattern) {}

func TestRealmsCompilePatternOnce(t *testing.T) {
	shared := new(SharedRegexes)
	for range 2 {
		rt := goja.New()
		realm := new(Realm)
		err := realm.Install(Config{
			Host: loadingHost{}, Runtime: rt, Originals: rt.GlobalObject(),
			Script: new(compiler.Script), Regexes: shared, Interrupted: new(atomic.Bool),
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := rt.New(newRegExp(realm), rt.ToValue("a/b"), rt.ToValue("g")); err != nil {
			t.Fatal(err)
		}
	}

	if n := shared.count.Load(); n != 1 {
		t.Errorf("%d expressions compiled, want 1", n)
	}
}

func TestOnlyValidPatternsAreShared(t *testing.T) {
	shared := new(SharedRegexes)
	if shared.literal("a/b", "g") == nil {
		t.Error("got no program for /a/b/g, want one")
	}
	if shared.literal("(", "") != nil {
		t.Error("got a program for the invalid pattern (, want none")
	}
}

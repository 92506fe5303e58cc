package js

import "testing"

// TestSharedRegexes sees that VMs copy what the top level makes, each with a state of its own.
func TestSharedRegexes(t *testing.T) {
	e := newTestEngine()
	p := mustCompile(t, e, Limits{}, ts(`
		const make = (s: string, f?: string) => { try { return new RegExp(s, f) } catch (e) { return e.name } };
		const all = [make("a/b", "g"), make("a/b", "g"), make("\\p{L}", "u"), make(""), make("("), make("a", "gg"), make("\ud83d")];
		class R extends RegExp { two() { return 2 } }
		const own = new R("x");
		export const requestHandler = () => [...all.map(r => r.lastIndex + String(r)), all[0].test("a/b"), all[0].lastIndex, all[0] === all[1], own.two?.(), make("a/b", "g").lastIndex].join(" ")`))

	for range 2 {
		vm, err := e.newVM(t.Context(), p, Limits{}.withDefaults(), nil)
		if err != nil {
			t.Fatal(err)
		}

		run := vm.Start(t.Context(), 0, nil)
		v, err := run.Wait()
		//nolint:dupword // two fail
		const want = "0/a\\u002fb/g 0/a\\u002fb/g 0/\\p{L}/u 0/(?:)/ undefinedSyntaxError undefinedSyntaxError 0/\\ud83d/ true 3 false 2 0"
		if err != nil || v.String() != want {
			t.Errorf("got  %v, %v\nwant %s", v, err, want)
		}

		run.End()
	}
}

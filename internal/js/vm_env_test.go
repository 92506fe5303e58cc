package js

import (
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func isTestSecret(name string) bool { return name == "KEY" || name == "STAGE" }

func TestCheckReportsSecrets(t *testing.T) {
	for code, want := range map[string]int{
		`export const a = process.env.KEY ?? process.env.KEY`:            1,
		`export const { KEY = "dev" } = process.env; console.log(KEY)`:   1,
		`const read = (env, k) => env[k + "EY"]; read(process.env, "K")`: 1,
		`if ("KEY" in globalThis.process.env) console.log(1)`:            1,
		`await 0; console.log(Object.freeze(process.env).KEY)`:           1,
		`console.log(process.env.STAGE, process.env.OTHER)`:              0, // a variable hides the secret
		`process; export const fetchUpstream = () => process.env.KEY`:    0,
	} {
		source := ts(code + "; export const requestHandler = () => globalThis.a; globalThis.a = typeof a")
		warnings, err := newTestEngine().CheckWithSecrets(t.Context(), source, unhurried, isTestSecret)
		switch {
		case err != nil:
			t.Errorf("CheckWithSecrets(%s): %v", code, err)
		case len(warnings) != want:
			t.Errorf("CheckWithSecrets(%s) = %v, want %d warnings", code, warnings, want)
		case want > 0 && warnings[0].Rule != lint.TopLevelSecret:
			t.Errorf("CheckWithSecrets(%s) warns under rule %v, want %v", code, warnings[0].Rule, lint.TopLevelSecret)
		}
	}
}

func TestCheckExplainsMissingSecret(t *testing.T) {
	source := ts(`if (!process.env.KEY) throw new Error("KEY is required")`)
	_, err := newTestEngine().CheckWithSecrets(t.Context(), source, unhurried, isTestSecret)
	if all := Errors(err); len(all) != 2 || !strings.Contains(all[1].Message, `getSecret("KEY")`) {
		t.Errorf("got %v", err)
	}
}

// Recording must not change what modules can do with process.env.
func TestEnvWhileLoading(t *testing.T) {
	got := eval(t, `const { env } = process;
		env.NEW ??= "new";
		const seen = [JSON.stringify(env), String(env), env.hasOwnProperty("STAGE"), "NONE" in env, typeof env.NONE];
		export const requestHandler = () => [...seen, Object.getPrototypeOf(env) === Object.prototype].join(" ")`)
	if want := `{"STAGE":"test","NEW":"new"} [object Object] true false undefined true`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Two namespaces with the same code share a program. Each has its own pool, and gets its own warning.
func TestTopLevelSecretIsLogged(t *testing.T) {
	e := NewEngine(Options{Hooks: testHooks, Modules: []Module{{
		Name: "secrets", HasSecret: func(vm *VM, name string) bool { return vm.Scope() == name },
	}}})
	p := mustCompile(t, e, unhurried, ts(`const { A, B } = process.env; export const requestHandler = () => A + B`))

	for _, secret := range []string{"A", "B", "C"} {
		core, logs := observer.New(zap.WarnLevel)
		pool := e.NewPool(p, unhurried, zap.New(core))
		for range 2 {
			vm, err := pool.Get(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			vm.Start(t.Context(), 0, secret).End()
			DiscardAfterUse(vm)
			pool.Put(vm)
		}

		pool.Close()
		want := map[string]int{"A": 1, "B": 1}[secret]
		if logs.Len() != want || logs.FilterMessageSnippet("process.env."+secret).Len() != want {
			t.Errorf("secret %s: got %v, want %d warnings", secret, logs.All(), want)
		}
	}
}

package js

import (
	"strings"
	"testing"

	"go.uber.org/zap"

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
		case want > 0 && warnings[0].Rule != lint.Defect:
			t.Errorf("CheckWithSecrets(%s) warns under rule %v, want %v", code, warnings[0].Rule, lint.Defect)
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

// Two namespaces with the same code share a program. Calls fail only in one that has the secret.
func TestTopLevelSecretFailsCalls(t *testing.T) {
	e := NewEngine(Options{Hooks: testHooks, Modules: []Module{{
		Name: "secrets", HasSecret: func(vm *VM, name string) bool { return vm.Scope() == name },
	}}})
	p := mustCompile(t, e, unhurried, ts(`const { A, B } = process.env; export const requestHandler = () => A + B`))

	for secret, wantFailure := range map[string]bool{"A": true, "B": true, "C": false} {
		pool := e.NewPool(p, unhurried, zap.NewNop())
		for range 2 {
			vm, err := pool.Get(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			run := vm.Start(t.Context(), 0, secret)
			_, err = run.Wait()
			if (err != nil) != wantFailure || (err != nil && !strings.Contains(err.Error(), "process.env."+secret)) {
				t.Errorf("secret %s: got the error %v, want one that names it: %t", secret, err, wantFailure)
			}
			run.End()
			pool.Put(vm)
		}
		pool.Close()
	}
}

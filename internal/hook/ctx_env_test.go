package hook_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// secrets maps "namespace/name" to values. An entry in the context takes precedence, as a candidate's does.
type secrets map[string]string

type candidateKey struct{}

func (s secrets) Secret(ctx context.Context, namespace, name string) (string, bool, error) {
	if name == "LOCKED" {
		return "", false, errors.New("cannot decrypt")
	}
	if candidate, ok := ctx.Value(candidateKey{}).(secrets); ok {
		s = candidate
	}
	value, ok := s[namespace+"/"+name]
	return value, ok, nil
}

func (secrets) SecretGeneration(context.Context) (uint64, error) { return 1, nil }

func poolWithSecrets(t *testing.T, source secrets, code string) *js.Pool {
	t.Helper()
	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	deps, lim := host.Deps{Fetch: client, Secrets: source}, js.Limits{CPU: 2 * time.Second}
	engine := js.NewEngine(hook.WithHookNames(js.Options{
		Modules: host.Modules(deps), Globals: host.Globals(deps),
		Env: func(context.Context) map[string]string { return map[string]string{"STAGE": "variable"} },
	}))

	program, err := engine.Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(code)}}, lim)
	if err != nil {
		t.Fatal(err)
	}
	pool := engine.NewPool(program, lim, nil)
	t.Cleanup(pool.Close)
	return pool
}

func TestEnvSecrets(t *testing.T) {
	source := secrets{"ns/KEY": "hunter2", "ns/STAGE": "secret", "ns/toString": "secret", "other/THEIRS": "secret"}
	for name, tt := range map[string]struct{ expr, want string }{
		"read":           {`[env.KEY, "KEY" in env, (({ KEY }) => KEY)(env)]`, `["hunter2",true,"hunter2"]`},
		"missing":        {`[typeof env.NONE, "NONE" in env, typeof env.THEIRS]`, `["undefined",false,"undefined"]`},
		"variables win":  {`env.STAGE`, `"variable"`},
		"object members": {`String(env)`, `"[object Object]"`},
		"never listed": {
			`[env.KEY.length, env, { ...env }, structuredClone(env), inspect(env)]`,
			`[7,{"STAGE":"variable"},{"STAGE":"variable"},{"STAGE":"variable"},"{ STAGE: 'variable' }"]`,
		},
		"for in": {
			`(() => { const keys = []; for (const k in env) keys.push(k); return keys })()`, `["STAGE"]`,
		},
		"assignment": {`(env.KEY = "mine", env.NEW = "new", [env.KEY, process.env.NEW])`, `["mine","new"]`},
		"not decryptable": {
			`(() => { try { return env.LOCKED } catch (e) { return e.message } })()`, `"cannot decrypt"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			pool := poolWithSecrets(
				t,
				source,
				`import { inspect } from "util"; export default { fetch: (request, env) => Response.json(`+tt.expr+
					`) }`,
			)
			if w, err := serve(t, pool, get()); err != nil || w.Body.String() != tt.want {
				t.Errorf("got %s, %v; want %s", w.Body, err, tt.want)
			}
		})
	}
}

// One VM serves all calls, and its script keeps the first env.
func TestEnvSecretsAreCurrent(t *testing.T) {
	source := secrets{"ns/KEY": "old"}
	vm := borrow(t, poolWithSecrets(t, source, `let kept, seen = [];
		export default {
			fetch(request, env) { seen.push((kept ??= env).KEY) ; throw new Error(seen.join()) },
			scheduled(event, env, ctx) { ctx.waitUntil(new Promise((done) => setTimeout(done)).then(() => seen.push(env.KEY))) },
			requestModifier() { seen.push(typeof process.env.KEY) },
		}`))

	call := func(ctx context.Context) string {
		return errorMessage(newScope(httptest.NewRecorder(), get().WithContext(ctx)).RequestHandler(vm))
	}
	call(t.Context())
	source["ns/KEY"] = "rotated"
	if _, err := hook.RunScheduled(t.Context(), vm, newScopeInfo(), "@hourly", time.Time{}); err != nil {
		t.Fatal(err)
	}

	call(context.WithValue(t.Context(), candidateKey{}, secrets{"ns/KEY": "canary"}))
	if _, err := newScope(httptest.NewRecorder(), get()).RequestModifier(vm); err != nil {
		t.Fatal(err)
	}
	if got, want := call(t.Context()), "Error: old,rotated,canary,undefined,rotated"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEnvFrozen(t *testing.T) {
	pool := poolWithSecrets(t, secrets{"ns/KEY": "secret"}, `Object.freeze(process.env);
		export default { fetch: (request, env) => new Response(env.STAGE + " " + env.KEY) }`)
	if w, err := serve(t, pool, get()); err != nil || w.Body.String() != "variable secret" {
		t.Errorf("got %s, %v", w.Body, err)
	}
}

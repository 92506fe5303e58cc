package scratch

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"regexp"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// signingKey serves as both the name and the value of the secret that adaptGuardsForTest adds to the test gateway. All
// jwt policies in that gateway verify tokens with it.
const signingKey = "signing-key-of-the-dgate-module-test-run"

// adaptGuardsForTest makes the authentication policies in changes work without real secrets or identity providers. It
// switches jwt policies to signingKey and re-signs the tokens in r's headers with that key, so that only their
// claims are checked. If test.SkipGuards is set, it removes the guards (the steps that admit only some clients)
// instead. It modifies the resources in place, and returns changes with the secret for signingKey appended if a policy
// needs it.
func adaptGuardsForTest(changes []change.Change, r *http.Request, test adminext.ModuleTest) ([]change.Change, error) {
	adapter := guardAdapter{skipGuards: test.SkipGuards, module: test.Module.Name}
	for _, c := range changes {
		if err := adapter.adaptResource(c.Object); err != nil {
			return nil, err
		}
	}

	if !adapter.hasJWT {
		return changes, nil
	}

	for _, values := range r.Header {
		for i, value := range values {
			values[i] = compactJWS.ReplaceAllStringFunc(value, resignToken)
		}
	}
	secret := &resource.Secret{Name: signingKey, Namespace: test.Module.Namespace, Data: signingKey}
	return append(changes, change.Change{Object: secret}), nil
}

// guardAdapter rewrites the steps of the copied resources for [adaptGuardsForTest].
type guardAdapter struct {
	module     string // the name of the module under test
	skipGuards bool   // remove guards instead of adapting them
	hasJWT     bool   // a jwt policy was adapted
}

// rawObject is a JSON object whose values are left undecoded.
type rawObject = map[string]json.RawMessage

// adaptResource rewrites the steps of a namespace, route or service in place. It ignores other kinds.
func (g *guardAdapter) adaptResource(obj resource.Object) error {
	var err error
	switch obj := obj.(type) {
	case *resource.Namespace:
		if g.skipGuards {
			obj.DenyByDefault = false
		}
		obj.Use, err = g.adaptSteps(obj.Use)
	case *resource.Route:
		obj.Use, err = g.adaptSteps(obj.Use)
		if err == nil && obj.Split != nil {
			obj.Split, err = g.adaptSplit(obj.Split)
		}
	case *resource.Service:
		obj.Use, err = g.adaptSteps(obj.Use)
	}
	return err
}

// adaptSteps rewrites a JSON list of steps, such as a route's "use" field, so that its jwt policies verify with
// signingKey. If g.skipGuards is set, it removes the guards instead, except those that run the module under test.
func (g *guardAdapter) adaptSteps(use json.RawMessage) (json.RawMessage, error) {
	if use == nil {
		return nil, nil
	}
	var steps []rawObject
	if err := json.Unmarshal(use, &steps); err != nil {
		return nil, err
	}

	kept := []rawObject{}
	for _, step := range steps {
		if g.skipGuards && isGuard(step) && !g.runsTestedModule(step) {
			continue
		}
		for _, policy := range []string{"jwt", "auth"} { // an auth step has alternatives, which may be jwt steps
			if step[policy] == nil {
				continue
			}
			var err error
			if step[policy], err = g.adaptOptions(policy, step[policy]); err != nil {
				return nil, err
			}
		}
		kept = append(kept, step)
	}
	return json.Marshal(kept)
}

// adaptSplit applies [guardAdapter.adaptSteps] to each entry of a route's split.
func (g *guardAdapter) adaptSplit(split json.RawMessage) (_ json.RawMessage, err error) {
	var entries []rawObject
	if err := json.Unmarshal(split, &entries); err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if entry["use"], err = g.adaptSteps(entry["use"]); err != nil {
			return nil, err
		}
	}
	return json.Marshal(entries)
}

// adaptOptions rewrites the options of a jwt step so that it verifies with signingKey. For an auth step, it adapts the
// alternative steps that the option "any" lists.
func (g *guardAdapter) adaptOptions(policy string, data json.RawMessage) (_ json.RawMessage, err error) {
	var options rawObject
	if err := json.Unmarshal(data, &options); err != nil || options == nil {
		return data, err
	}

	if policy == "auth" {
		if options["any"], err = g.adaptSteps(options["any"]); err != nil {
			return nil, err
		}
		return json.Marshal(options)
	}

	for _, name := range []string{"key", "jwks", "ca"} { // the other sources of verification keys
		delete(options, name)
	}
	options["secret"] = json.RawMessage(`"` + signingKey + `"`)
	g.hasJWT = true
	return json.Marshal(options)
}

// runsTestedModule reports whether a step runs the module under test, so that skipping it would test nothing.
func (g *guardAdapter) runsTestedModule(step rawObject) bool {
	for name, options := range step {
		for _, m := range (resource.Step{Policy: name, Options: options}).Modules() {
			if m.Name == g.module {
				return true
			}
		}
	}
	return false
}

// isGuard reports whether a step has a policy that rejects some clients.
func isGuard(step rawObject) bool {
	for name, options := range step {
		guard := policyinfo.TraitsOf(name, options).Guard
		if guard == policyinfo.KnownGuard || guard == policyinfo.PartialGuard {
			return true
		}
	}
	return false
}

// compactJWS matches a token and captures its payload. "eyJ" is how base64 encodes the start of a JSON object.
var compactJWS = regexp.MustCompile(`eyJ[\w-]+\.([\w-]+)\.[\w-]*`)

// resignToken returns a token with the same claims, signed with signingKey. A malformed one is left for the policy to
// reject.
func resignToken(token string) string {
	claims, err := base64.RawURLEncoding.DecodeString(compactJWS.FindStringSubmatch(token)[1])
	if err != nil {
		return token
	}
	signed, err := jwt.Sign(claims, []byte(signingKey), jose.HS256)
	if err != nil {
		return token
	}
	return signed
}

package hook

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// AuthResult is the result of the authenticate hook. One of its fields is set.
type AuthResult struct {
	Claims    identity.Claims // of the user
	Responded bool            // the hook has sent a response
	Rejection error           // why there is no user
}

// ErrNoCredentials is the rejection of a hook that has returned undefined or null.
var ErrNoCredentials = errors.New("authenticate returned nothing")

// Authenticate runs the authenticate hook, and returns the user, the reason that there is none, or that the hook has
// responded itself.
func (s *Scope) Authenticate(vm *js.VM) (AuthResult, error) {
	result := AuthResult{Rejection: ErrNoCredentials}
	err := s.runHook(vm, Authenticate, func(f *frame, v goja.Value) (err error) {
		// The hook has responded if it has returned a Response, written a header or set a status.
		if err := f.respondIfResponse(v); err != nil || s.headerWritten || s.status != 0 {
			return err
		}
		result, err = authResultOf(vm, v)
		// A hook that names a user is a guard (it decides who may use the route), so it must have awaited its work. See
		// guardAcceptsTooEarly.
		s.info.IsGuard = result.Claims != nil
		return err
	})

	const noFallbackStatus = 0
	if err != nil || s.sendPendingStatus(noFallbackStatus) {
		return AuthResult{Responded: s.headerWritten}, err
	}
	return result, nil
}

// decidesAdmission reports whether the return value of the running hook can decide if the request continues.
func (f *frame) decidesAdmission() bool { return f.hook == RequestModifier || f.hook == Authenticate }

// authResultOf interprets a return value of authenticate that is not a Response. A user is an object of claims, in
// which sub is the user's ID. Rejections do not quote the value, because it may be a credential.
func authResultOf(vm *js.VM, v goja.Value) (AuthResult, error) {
	if goja.IsNull(v) {
		return AuthResult{Rejection: ErrNoCredentials}, nil
	}
	if v.StrictEquals(vm.Runtime().ToValue(false)) {
		return AuthResult{Rejection: errors.New("authenticate rejected the credentials")}, nil
	}
	if obj, ok := v.(*goja.Object); !ok || obj.ClassName() != "Object" {
		return AuthResult{Rejection: fmt.Errorf("authenticate returned %s, not a user", native.TypeName(v))}, nil
	}

	data, err := vm.StringifyToKeep(Hooks[Authenticate].Name, v)
	if err != nil {
		return AuthResult{}, err
	}

	var claims map[string]any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	_ = dec.Decode(&claims) // if toJSON has not returned an object, there is no sub
	jwt.NormalizeNumbers(claims)

	if number, ok := claims["sub"].(json.Number); ok {
		claims["sub"] = string(number)
	}
	if _, ok := claims["sub"].(string); !ok || identity.Claims(claims).Text("sub") == "" {
		return AuthResult{Rejection: errors.New(
			"authenticate returned an object without a valid sub: a number, or a nonempty string of one line",
		)}, nil
	}
	return AuthResult{Claims: claims}, nil
}

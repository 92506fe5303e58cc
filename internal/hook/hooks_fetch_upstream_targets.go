package hook

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// targetList is a result of ctx.service().targets(). Requests share the array, so it is frozen.
type targetList struct {
	addresses []string
	array     goja.Value
}

type targetListsKey struct{}

// targetLists returns the latest list that a VM has asked for from each service, by the service's name.
func targetLists(vm *js.VM) map[string]targetList {
	return vm.CachedValue(targetListsKey{}, func(*js.VM) any { return map[string]targetList{} }).(map[string]targetList)
}

// sameSlice reports whether a and b are the same slice, without comparing their items.
func sameSlice(a, b []string) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// serviceTargets implements ctx.service().targets(). It returns the same array until the addresses change, so a script
// can keep what it has computed from them for as long as it gets that array.
func serviceTargets(c *vmCache, _ goja.FunctionCall) goja.Value {
	info := &c.currentFrame().scope.info
	service := info.service()
	if service == nil || info.Services == nil {
		return c.rt.NewArray()
	}

	lists := targetLists(c.vm)
	var addresses []string
	ctx := c.vm.Context()
	// Targets may wait for DNS discovery. RunBlocking keeps that wait from counting as the script's CPU time.
	c.vm.RunBlocking(func() { addresses = info.Services.Targets(ctx, service.Name) })

	if known, ok := lists[service.Name]; !ok || !sameSlice(known.addresses, addresses) {
		array := c.vm.Freeze(native.Strings(c.vm, addresses))
		lists[service.Name] = targetList{addresses: addresses, array: array}
	}
	return lists[service.Name].array
}

// preferredAddresses converts an array that the fetchUpstream hook has returned to the addresses that the script
// prefers. On success, the result is never nil, even for an empty array.
func (f *frame) preferredAddresses(list *goja.Object) ([]string, error) {
	service := f.scope.info.service()
	if service == nil {
		return nil, errors.New("fetchUpstream returned a list, but the route has no service: add one with these urls")
	}

	// The frozen array from targets() needs no conversion.
	if known := targetLists(f.vm)[service.Name]; known.array == list && known.addresses != nil {
		return known.addresses, nil
	}

	addresses := []string{}
	for i := range int(list.Get("length").ToInteger()) {
		item := list.Get(strconv.Itoa(i))
		address, ok := urlText(item)
		if !ok {
			return nil, fmt.Errorf(
				"fetchUpstream returned a list with %s at index %d, expected addresses from ctx.service().targets()",
				native.TypeName(cmp.Or(item, goja.Undefined())), i,
			)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// CheckPreferredAddresses returns an error for the first of addresses, which are a [Target.Preferred], that the service
// does not have. The error does not quote the address, because a URL may hold a password.
func (s *Scope) CheckPreferredAddresses(addresses []string) error {
	service := s.info.service().Name
	if s.info.Services == nil || sameSlice(addresses, s.info.Services.Targets(s.r.Context(), service)) {
		return nil
	}

	for i, address := range addresses {
		if !s.info.Services.HasTarget(service, address) {
			return fmt.Errorf(
				"service %s does not have the one at index %d: add it there, or choose from ctx.service().targets()",
				service, i,
			)
		}
	}
	return nil
}

package js

import "testing"

func TestProxyAsPrototype(t *testing.T) {
	const colors = `const o = {}, p = new Proxy({}, { get: () => "red" }); `
	rejected := func(code string) [2]string {
		return [2]string{
			`const o = {}; try { ` + code + ` } catch (e) { return e.message.split(":")[0] }`, "cyclic prototype",
		}
	}

	evalAll(t, map[string][2]string{
		"Object":          {colors + `return Object.setPrototypeOf(o, p).color`, "red"},
		"Reflect":         {colors + `Reflect.setPrototypeOf(o, Object.create(p)); return o.color`, "red"},
		"__proto__":       {colors + `o.__proto__ = p; return o.color`, "red"},
		"target":          rejected(`Object.setPrototypeOf(o, new Proxy(o, {}))`),
		"handler":         rejected(`o.__proto__ = new Proxy({}, Object.create(o))`),
		"through a proxy": rejected(`Reflect.setPrototypeOf(new Proxy(o, {}), new Proxy(new Proxy(o, {}), {}))`),
		"in two steps":    rejected(`Object.setPrototypeOf(o, Object.setPrototypeOf({}, new Proxy(o, {})))`),
	})
}

package model

import (
	"fmt"
	"net/http"
	"strings"
)

// wire is a request as the client writes it.
type wire struct {
	method, host, path, query, cookie string
	authority                         string // of a target in absolute form
}

func (p sitePage) plain() wire {
	w := wire{method: p.method, host: p.host, path: p.path}
	if p.action != "" {
		w.query = "action=" + p.action
	}
	if p.mode != "" {
		w.cookie = "mode=" + p.mode
	}
	return w
}

func (w wire) target() string {
	target := w.path
	if w.authority != "" {
		target = "http://" + w.authority + target
	}
	if w.query != "" {
		target += "?" + w.query
	}
	return target
}

func (w wire) String() string {
	return fmt.Sprintf("%s %s (Host: %s, Cookie: %s)", w.method, w.target(), w.host, w.cookie)
}

// text returns the request of a visitor, who always forges the identity header. Limits count by client.
func (w wire) text(v visitor, client int) string {
	var b strings.Builder
	fmt.Fprintf(
		&b, "%s %s HTTP/1.1\r\nHost: %s\r\nX-User: %s\r\nX-Tenant: %s\r\nX-Client: %d\r\n", w.method, w.target(),
		w.host, forged, v.tenant, client,
	)

	header := func(wanted bool, line string) {
		if wanted {
			b.WriteString(line + "\r\n")
		}
	}

	header(v.inside, "X-Forwarded-For: 10.0.0.1")
	header(!v.inside, "X-Forwarded-For: 192.0.2.1")
	header(v.consumer != "", "X-API-Key: "+keyValue("default", v.consumer, 0))
	header(v.pass, "X-Pass: 1")
	header(v.schema, "X-Schema: 1")
	header(w.cookie != "", "Cookie: "+w.cookie)
	if strings.EqualFold(w.method, http.MethodPost) {
		return b.String() + "Content-Type: application/json\r\nContent-Length: 17\r\n\r\n" + `{"model":"small"}`
	}

	return b.String() + "\r\n"
}

// respelling changes how a request is written. Whether it then means the same page is for the upstream to say.
type respelling struct {
	name     string
	harmless bool // the RFCs say that it means the same, so it must be served like the plain request
	apply    func(*wire)
}

func (d dice) respelling() respelling {
	return roll(
		d, dice.respellPath, dice.respellPath, dice.respellPath, dice.detour, dice.respellHost, dice.respellMethod,
		dice.respellQuery,
	)(d)
}

func (d dice) respellPath() respelling {
	position := d.IntN(1 << 16)
	// replace edits one of the characters of the path that are in a set, but not the first.
	replace := func(name, set string, edit func(string) string) respelling {
		return respelling{name: name, apply: func(w *wire) {
			var found []int
			for i := 1; i < len(w.path); i++ {
				if strings.Contains(set, w.path[i:i+1]) && !strings.Contains(w.path[max(0, i-2):i], "%") {
					found = append(found, i)
				}
			}
			if found != nil {
				i := found[position%len(found)]
				w.path = w.path[:i] + edit(w.path[i:i+1]) + w.path[i+1:]
			}
		}}
	}

	const letters = "abcdefghijklmnopqrstuvwxyz"
	switch d.IntN(8) {
	case 0:
		r := replace("encoded letter", letters+".", func(c string) string { return fmt.Sprintf("%%%x", c) })
		r.harmless = true
		return r

	case 1:
		return replace("upper-case letter", letters, strings.ToUpper)
	case 2, 3:
		suffix := roll(
			d, "/", "/", "/", "/", "/", "/", "//", "/.", "%2F", ";v=1", "%20", "%00", "#x", "%23", "%3F", ".", "/x/..",
			"%2F.", "\\",
		)
		return respelling{name: "suffix " + suffix, apply: func(w *wire) { w.path += suffix }}

	case 4, 5:
		prefix := roll(d, "/", "/", "/", "//", "/.", "/%2F", "/%2e", "/.%2F", "//www", "/\\")
		return respelling{name: "prefix " + prefix, apply: func(w *wire) { w.path = prefix + w.path }}
	}

	slash := roll(
		d, "//", "//", "%2F", "%2F", "%2f", "/%2F", "%2F/", "/./", "/%2e/", "%2F.%2F", "%5C", "\\", "%252F", ";v=1/",
	)
	return replace("slash as "+slash, "/", func(string) string { return slash })
}

// detour leads through another directory.
func (d dice) detour() respelling {
	via := roll(d, "/public", "/public", "/users/ada", "/users/ada", "/v1", "/admin", "/npm", "/nowhere")
	up := roll(
		d, "/..%2F", "/..%2F", "/..%2F", "/../", "/%2e%2e/", "/%2e%2e%2f", "/.%2E%2F", "%2F..%2F", "/..%5C", "/..\\",
		"/..;/", "/%252e%252e/", "//../",
	)

	return respelling{name: "detour " + up, apply: func(w *wire) {
		if rest, ok := strings.CutPrefix(w.path, "/users/"); ok && via == "/users/ada" {
			w.path = via + up + rest
		} else {
			w.path = via + up +
				strings.Repeat(strings.TrimPrefix(strings.TrimPrefix(up, "/"), "%2F"), strings.Count(via, "/")-1) +
				w.path[1:]
		}
	}}
}

func (d dice) respellHost() respelling {
	switch d.IntN(8) {
	case 0:
		return respelling{"upper-case host", true, func(w *wire) { w.host = strings.ToUpper(w.host) }}
	case 1:
		return respelling{"absolute form", true, func(w *wire) { w.authority, w.host = w.host, wwwHost }}
	case 2, 3, 4:
		suffix := roll(d, ".", ".", ":80", ".:80", ":")
		return respelling{"host suffix " + suffix, true, func(w *wire) { w.host += suffix }}
	}
	suffix := roll(d, ":80:80", ":80:80", "..", ":x", ":80.", ":80,"+wwwHost, ":@"+wwwHost, ":[", ":]", "%2e")
	return respelling{name: "host suffix " + suffix, apply: func(w *wire) { w.host += suffix }}
}

func (d dice) respellMethod() respelling {
	if d.oneIn(2) {
		return respelling{
			name:  "HEAD",
			apply: func(w *wire) { w.method = strings.Replace(w.method, http.MethodGet, http.MethodHead, 1) },
		}
	}
	return respelling{name: "lower-case method", apply: func(w *wire) { w.method = strings.ToLower(w.method) }}
}

func (d dice) respellQuery() respelling {
	edit := func(name, old, replacement string) respelling {
		return respelling{name: name, apply: func(w *wire) { w.query = strings.Replace(w.query, old, replacement, 1) }}
	}
	join := func(a, separator, b string, swap bool) string {
		if swap {
			a, b = b, a
		}
		return strings.Trim(a+separator+b, separator)
	}

	swap, action, mode := d.oneIn(2), roll(d, "view", "view", "delete", ""), roll(d, "read", "read", "edit")
	repeated := respelling{
		name: "repeated parameter", apply: func(w *wire) { w.query = join(w.query, "&", "action="+action, swap) },
	}
	cookie := respelling{
		name: "repeated cookie", apply: func(w *wire) { w.cookie = join(w.cookie, "; ", "mode="+mode, swap) },
	}

	escaped := respelling{
		name: "escaped cookie", apply: func(w *wire) { w.cookie = strings.ReplaceAll(w.cookie, "i", "%69") },
	}
	return roll(d, repeated, repeated, repeated, repeated, cookie, escaped,
		respelling{"other parameter", true, func(w *wire) { w.query = join(w.query, "&", "page=2", swap) }},
		respelling{
			name: "semicolon in query", apply: func(w *wire) { w.query = join(w.query, ";", "action="+action, swap) },
		},
		edit("encoded value", "=d", "=%64"), edit("encoded name", "action", "%61ction"),
		edit("upper-case name", "action", "Action"),
		edit("brackets in name", "action", "action[]"))
}

package hook

import (
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/dop251/goja"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/lib/timestamp"
)

// setCookie implements response.cookie(name, value, options).
func setCookie(c *vmCache, call goja.FunctionCall) goja.Value {
	f := c.currentFrame()
	name := call.Argument(0).String()
	if !httpguts.ValidHeaderFieldName(name) {
		f.vm.ThrowType("response.cookie: %q is not a valid cookie name", name)
	}
	value := f.cookieValue(native.StringOrEmpty(call.Argument(1)))

	cookie := &http.Cookie{Name: name}
	if v := call.Argument(2); !goja.IsUndefined(v) && !goja.IsNull(v) {
		options, ok := v.(*goja.Object)
		if !ok {
			f.vm.ThrowType("response.cookie: expected an options object, got %s", native.TypeName(v))
		}
		f.applyCookieOptions(cookie, options)
	}

	// http.Cookie would drop characters from the value, so the cookie is formatted without one, as in "name=; Path=/",
	// and the value is inserted afterwards.
	cookieName, attributes, _ := strings.Cut(cookie.String(), "=")
	h := f.scope.w.Header()
	h["Set-Cookie"] = append(h["Set-Cookie"], cookieName+"="+value+attributes)
	return f.response()
}

// cookieValue quotes s if necessary, so that getCookie returns s unchanged when a browser sends the cookie back. It
// throws if s contains a control character, which browsers reject, or a semicolon, which would end the value.
func (f *frame) cookieValue(s string) string {
	if i := strings.IndexFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f || r == ';' }); i >= 0 {
		f.vm.ThrowType(
			"response.cookie: a value cannot hold %q: use encodeURIComponent, and decodeURIComponent for reading", s[i],
		)
	}

	quotedByConvention := !strings.Contains(s, `"`) && strings.ContainsAny(s, " ,")
	changedByParsing := strings.TrimSpace(s) != s || unquote(s) != s
	if quotedByConvention || changedByParsing {
		return `"` + s + `"`
	}
	return s
}

// unquote removes the quotes around the value of a cookie, if it has them.
func unquote(s string) string {
	if len(s) >= 2 && s[0] == '"' && s[len(s)-1] == '"' {
		return s[1 : len(s)-1]
	}
	return s
}

// cookiesOf parses the Cookie header. Unlike net/http, it accepts every cookie that browsers store.
func cookiesOf(h http.Header) []*http.Cookie {
	var list []*http.Cookie
	for _, line := range h["Cookie"] {
		for part := range strings.SplitSeq(line, ";") {
			name, value, found := strings.Cut(strings.TrimSpace(part), "=")
			if found && name != "" {
				list = append(list, &http.Cookie{
					Name: strings.TrimSpace(name), Value: unquote(strings.TrimSpace(value)),
				})
			}
		}
	}
	return list
}

// setCookiesOf parses the Set-Cookie headers. Like cookiesOf, it accepts all names and values that browsers store.
func setCookiesOf(h http.Header) []*http.Cookie {
	var list []*http.Cookie
	for _, line := range h["Set-Cookie"] {
		pair, attributes, _ := strings.Cut(line, ";")
		name, value, found := strings.Cut(pair, "=")
		// net/http parses only the attributes, with a placeholder for the name and value.
		cookie, err := http.ParseSetCookie("name=;" + attributes)
		name = strings.TrimSpace(name)
		if found && name != "" && err == nil {
			cookie.Name = name
			cookie.Value = unquote(strings.TrimSpace(value))
			list = append(list, cookie)
		}
	}
	return list
}

// cleanCookieAttribute removes the characters that are invalid in a cookie attribute.
func cleanCookieAttribute(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f || r == '"' || r == ';' || r == '\\' {
			return -1
		}
		return r
	}, s)
}

// applyCookieOptions sets the attributes of cookie from the options argument of response.cookie.
func (f *frame) applyCookieOptions(cookie *http.Cookie, options *goja.Object) {
	known := []string{"domain", "path", "maxAge", "expires", "secure", "httpOnly", "partitioned", "sameSite"}
	if options.Get("name") != nil { // a cookie that the script has read, and sets again
		known = append(known, "name", "value")
	}
	native.RefuseUnknownOptions(f.vm, "response.cookie", options, known...)

	if v := options.Get("domain"); !native.IsNullish(v) {
		cookie.Domain = cleanCookieAttribute(v.String())
	}
	if v := options.Get("path"); !native.IsNullish(v) {
		cookie.Path = cleanCookieAttribute(v.String())
	}
	if v := options.Get("maxAge"); !native.IsNullish(v) {
		cookie.MaxAge = f.cookieMaxAge(v)
	}
	if v := options.Get("expires"); !native.IsNullish(v) {
		cookie.Expires = f.cookieTime(v)
	}

	cookie.Secure = native.Truthy(options.Get("secure"))
	cookie.HttpOnly = native.Truthy(options.Get("httpOnly"))
	cookie.Partitioned = native.Truthy(options.Get("partitioned"))
	if v := options.Get("sameSite"); !native.IsNullish(v) {
		cookie.SameSite = f.cookieSameSite(v)
	}
}

// cookieMaxAge converts a number of seconds to [http.Cookie.MaxAge].
func (f *frame) cookieMaxAge(v goja.Value) int {
	const maxSeconds = 1 << 31
	seconds := v.ToNumber().ToFloat()
	if math.IsNaN(seconds) || math.Abs(seconds) > maxSeconds {
		f.vm.ThrowType("response.cookie: maxAge is %s, expected seconds", v.String())
	}
	if int(seconds) <= 0 {
		return -1 // http.Cookie represents Max-Age=0 as a negative value
	}
	return int(seconds)
}

// cookieSameSite converts the option sameSite. It returns 0 if the cookie gets no such attribute.
func (f *frame) cookieSameSite(v goja.Value) http.SameSite {
	switch strings.ToLower(v.String()) {
	case "lax":
		return http.SameSiteLaxMode
	case "strict", "true":
		return http.SameSiteStrictMode
	case "none":
		return http.SameSiteNoneMode
	case "", "default", "false":
		return 0
	}
	f.vm.ThrowType(`response.cookie: sameSite is %q, expected "lax", "strict" or "none"`, v.String())
	return 0
}

// cookieTime converts a Date, a date string, or milliseconds since the Unix epoch.
func (f *frame) cookieTime(v goja.Value) time.Time {
	if obj, ok := v.(*goja.Object); ok && obj.ClassName() == "Date" {
		if t, ok := obj.Export().(time.Time); ok {
			return t
		}
	}

	if goja.IsNumber(v) {
		return time.UnixMilli(v.ToInteger())
	}

	if goja.IsString(v) {
		if t, err := timestamp.Parse(v.String()); err == nil {
			return t
		}
		for _, layout := range []string{http.TimeFormat, time.RFC1123Z} {
			if t, err := time.Parse(layout, v.String()); err == nil {
				return t
			}
		}
	}

	f.vm.ThrowType("response.cookie: expires is %s, expected a Date", v.String())
	return time.Time{}
}

// getCookie implements response.getCookie(name), which returns a request cookie or null.
func getCookie(c *vmCache, call goja.FunctionCall) goja.Value {
	f := c.currentFrame()
	name := call.Argument(0).String()
	for _, cookie := range cookiesOf(f.scope.r.Header) {
		if cookie.Name == name {
			return c.cookieObject(cookie)
		}
	}
	return goja.Null()
}

// getCookies implements response.getCookies(), which returns all request cookies.
func getCookies(c *vmCache, _ goja.FunctionCall) goja.Value {
	return c.cookieArray(cookiesOf(c.currentFrame().scope.r.Header))
}

func (c *vmCache) cookieArray(list []*http.Cookie) goja.Value {
	items := make([]any, len(list))
	for i, cookie := range list {
		items[i] = c.cookieObject(cookie)
	}
	return c.rt.NewArray(items...)
}

// cookieObject converts a cookie to a plain JavaScript object.
func (c *vmCache) cookieObject(cookie *http.Cookie) goja.Value {
	obj := c.rt.NewObject()
	set := func(name string, v any) { _ = obj.Set(name, v) } // cannot fail on a new plain object
	set("name", cookie.Name)
	set("value", cookie.Value)
	set("path", cookie.Path)
	set("domain", cookie.Domain)
	set("maxAge", cookie.MaxAge)
	set("secure", cookie.Secure)
	set("httpOnly", cookie.HttpOnly)
	set("sameSite", sameSiteNames[cookie.SameSite])
	if cookie.Expires.IsZero() {
		set("expires", goja.Null())
	} else {
		set("expires", native.Construct(c.vm, "Date", c.rt.ToValue(cookie.Expires.UnixMilli())))
	}
	return obj
}

var sameSiteNames = map[http.SameSite]string{
	http.SameSiteLaxMode: "lax", http.SameSiteStrictMode: "strict", http.SameSiteNoneMode: "none",
}

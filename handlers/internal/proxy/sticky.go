package proxy

import (
	"encoding/json"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// nameCookie gives each cookie policy without a name, also among the fallbacks, one that is unique to the service. It
// returns that name, or "" if no policy needs it.
func nameCookie(raw json.RawMessage, service *resource.Service) (_ json.RawMessage, name string, err error) {
	var first map[string]any
	if err := json.Unmarshal(raw, &first); err != nil {
		return nil, "", err
	}
	for p := first; p != nil; p, _ = p["fallback"].(map[string]any) {
		if p["policy"] == "cookie" && p["name"] == nil {
			name = service.StickyCookie()
			p["name"] = name
		}
	}
	raw, err = json.Marshal(first)
	return raw, name, err
}

// adoptSharedCookie keeps a session that an earlier release has begun. If r has only the shared cookie, it returns a
// copy that also has the value under the given name.
func adoptSharedCookie(r *http.Request, name string) *http.Request {
	if _, err := r.Cookie(name); err == nil {
		return r
	}
	shared, err := r.Cookie(resource.SharedCookie)
	if err != nil {
		return r
	}
	r = r.Clone(r.Context())
	r.Header.Add("Cookie", name+"="+shared.Value)
	return r
}

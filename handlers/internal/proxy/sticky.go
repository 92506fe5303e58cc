package proxy

import (
	"encoding/json"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// nameCookie gives a cookie policy without a name one that is unique to the service. It returns that name, or "" if the
// policy needs none.
func nameCookie(raw json.RawMessage, service *resource.Service) (_ json.RawMessage, name string, err error) {
	var options map[string]any
	if err := json.Unmarshal(raw, &options); err != nil {
		return nil, "", err
	}
	if options["policy"] != "cookie" || options["name"] != nil {
		return raw, "", nil
	}
	name = service.StickyCookie()
	options["name"] = name
	raw, err = json.Marshal(options)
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

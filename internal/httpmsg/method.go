package httpmsg

import "net/http"

// Connects reports whether a request opens a WebSocket over HTTP/2 or HTTP/3: a CONNECT whose body is the client's side of
// the WebSocket.
func Connects(r *http.Request) bool {
	return r.Method == http.MethodConnect &&
		(r.ProtoMajor == 2 && r.Header.Get(":protocol") == "websocket" || r.ProtoMajor == 3 && r.Proto == "websocket")
}

// Method is that of a request as routes, policies and modules see it: a WebSocket is a GET in every version of HTTP.
func Method(r *http.Request) string {
	if Connects(r) {
		return http.MethodGet
	}
	return r.Method
}

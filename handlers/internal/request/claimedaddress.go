package request

import (
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// IsFromTrustedProxy reports whether one of the server's trusted_proxies has sent a request.
func IsFromTrustedProxy(r *http.Request) bool {
	trusted, _ := caddyhttp.GetVar(r.Context(), caddyhttp.TrustedProxyVarKey).(bool)
	return trusted
}

// RealIPNamesClient reports whether each value of X-Real-IP is the client's address.
func RealIPNamesClient(r *http.Request) bool {
	for _, value := range r.Header["X-Real-Ip"] {
		if !isClientAddress(r, value) {
			return false
		}
	}
	return true
}

// ForwardedNamesClient reports whether the header Forwarded (RFC 7239) names the client's address, and no other client.
func ForwardedNamesClient(r *http.Request) (namesClient bool) {
	isSeparator := func(c rune) bool { return c == ',' || c == ';' }
	for _, line := range r.Header["Forwarded"] {
		for pair := range strings.FieldsFuncSeq(line, isSeparator) {
			name, node, _ := strings.Cut(pair, "=")
			if !strings.EqualFold(strings.TrimSpace(name), "for") {
				continue
			}

			node = strings.Trim(node, `" `)
			if strings.HasSuffix(node, "]") { // an IPv6 address without a port
				node = strings.Trim(node, "[]")
			}
			if !isClientAddress(r, node) {
				return false
			}
			namesClient = true
		}
	}
	return namesClient
}

// isClientAddress reports whether text is the client's address, with or without a port.
func isClientAddress(r *http.Request, text string) bool {
	if strings.Contains(text, "%") { // a zone can hold any text, including another address
		return false
	}
	claimed, claimedErr := parseForwarded(text)
	client, clientErr := parseForwarded(ClientIP(r))
	return claimedErr == nil && clientErr == nil && claimed.Unmap() == client.Unmap()
}

package adminclient

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"
)

// DefaultAddress is where Caddy's admin endpoint listens by default.
const DefaultAddress = "http://localhost:2019"

// defaultAdminPath is the path of the admin API if the address has none.
const defaultAdminPath = "/dgate"

// address is the parsed address of an admin API.
type address struct {
	base   url.URL // without a trailing slash, and without credentials
	user   *url.Userinfo
	socket string // path of a unix socket, or empty
}

// parseAddress parses the address of an admin API: a URL, whose scheme and path are optional, or unix//path for a
// socket. An address without a path gets defaultPath.
func parseAddress(raw, defaultPath string) (address, error) {
	raw = strings.TrimSpace(raw)
	if path, ok := unixSocketPath(raw); ok {
		if path == "" {
			return address{}, errors.New("unix// must be followed by the path of a socket")
		}
		// Caddy does not check the host of requests that come over a socket, but a URL needs one.
		return address{base: url.URL{Scheme: "http", Host: "127.0.0.1", Path: defaultPath}, socket: path}, nil
	}

	if !strings.Contains(raw, "://") {
		raw = "http://" + raw
	}
	u, err := url.Parse(raw)
	if err != nil {
		if urlErr, ok := errors.AsType[*url.Error](err); ok { // its text repeats the URL, which may have a password
			err = urlErr.Err
		}
		return address{}, fmt.Errorf("admin address: %w", err)
	}

	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return address{}, fmt.Errorf("admin address: the scheme must be http or https, not %q", u.Scheme)
	case u.Host == "" || u.Hostname() == "":
		return address{}, errors.New("host is empty")
	case u.Fragment != "":
		return address{}, errors.New("admin address: it must not have a fragment")
	}

	u.Path = cmp.Or(strings.TrimRight(u.Path, "/"), defaultPath)
	u.RawPath = ""
	user := u.User
	u.User = nil // credentials must not appear in messages
	return address{base: *u, user: user}, nil
}

// unixSocketPath returns the socket path of unix//path, as in Caddy's configuration, or of unix:///path. It drops a
// |mode suffix.
func unixSocketPath(raw string) (string, bool) {
	path, ok := strings.CutPrefix(raw, "unix://")
	if !ok {
		path, ok = strings.CutPrefix(raw, "unix/")
	}
	path, _, _ = strings.Cut(path, "|")
	return path, ok
}

// urlFor returns the base URL with the escaped segments and the query added.
func (a address) urlFor(segments []string, query url.Values) string {
	u := a.base
	var path, escaped strings.Builder
	path.WriteString(u.Path)
	escaped.WriteString(u.EscapedPath())
	for _, s := range segments {
		path.WriteString("/" + s)
		escaped.WriteString("/" + escapeSegment(s))
	}
	u.Path = path.String()
	u.RawPath = escaped.String()
	merged := u.Query()
	maps.Copy(merged, query)
	u.RawQuery = merged.Encode()
	return u.String()
}

// escapeSegment escapes a name so that it stays one path segment, even if it is "." or "..".
func escapeSegment(s string) string {
	if s == "." || s == ".." {
		return strings.ReplaceAll(s, ".", "%2E")
	}
	return url.PathEscape(s)
}

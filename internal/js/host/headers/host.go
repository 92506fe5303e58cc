package headers

import "net/http"

const hostHeader = "Host"

// HostOwner is the [Watcher] of a request's headers. net/http keeps Host apart from the other headers, but a standard
// Headers object includes it. Deleting it has no effect, because every request needs one.
type HostOwner interface {
	Host() string
	// SetHost throws if the host is invalid.
	SetHost(host string)
	// NoteHostListed is called when a script lists or copies all headers, and so may pass on Host without meaning to.
	NoteHostListed()
}

// separateHostOwner returns the HostOwner if name is Host and that header is kept outside v.header. Otherwise it
// returns nil.
func (v *View) separateHostOwner(name string) HostOwner {
	if !v.isStandard || name != hostHeader {
		return nil
	}
	owner, _ := v.Watcher.(HostOwner)
	return owner
}

// addHostToCopy adds Host to a copy of v.header, if a HostOwner keeps that header.
func (v *View) addHostToCopy(to http.Header) {
	if owner := v.separateHostOwner(hostHeader); owner != nil {
		owner.NoteHostListed()
		to[hostHeader] = []string{owner.Host()}
	}
}

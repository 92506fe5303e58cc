package hook

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// ErrCoding is the cause when a script reads a body with an unsupported content coding.
var ErrCoding = fetch.ErrCoding

// decode decompresses raw according to the Content-Encoding values in encodings. It returns errLimit if removing any
// one of the codings yields more than limit bytes.
func decode(raw []byte, encodings []string, limit int64, bodies *js.Bodies) ([]byte, error) {
	list, err := fetch.Codings(encodings)
	if err != nil || len(raw) == 0 {
		return raw, err
	}
	for _, name := range list {
		if raw, err = readAll(bodies.Reader(fetch.Decode(bytes.NewReader(raw), name)), -1, limit); err != nil {
			return nil, err
		}
		raw = slices.Clip(raw)
	}
	return raw, nil
}

// decode calls [decode], and charges the decoded bytes to the running hook's memory budget.
func (f *frame) decode(raw []byte, encodings []string, limit int64) (data []byte, err error) {
	if len(encodings) == 0 {
		return raw, nil
	}
	bodies := f.vm.Bodies()
	f.vm.Blocking(func() {
		data, err = decode(raw, encodings, limit, bodies)
		// Only a limited number of scripts may process large bodies at once, each holding a slot. vm.Blocking has
		// released this script's slot. bodies.Add(0) reacquires one before the script resumes, without charging memory.
		bodies.Add(0)
	})
	return data, err
}

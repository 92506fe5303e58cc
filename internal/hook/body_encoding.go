package hook

import (
	"bytes"
	"slices"
	"strings"

	"github.com/andybalholm/brotli"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// ErrCoding is the cause when a script reads a body with an unsupported content coding.
var ErrCoding = fetch.ErrCoding

// decompress decompresses raw according to the Content-Encoding values in encodings. It returns errBodyLimit if
// removing any one of the codings yields more than limit bytes.
func decompress(raw []byte, encodings []string, limit int64, bodies *js.Bodies) ([]byte, error) {
	codings, err := fetch.ParseContentCodings(encodings)
	if err != nil || len(raw) == 0 {
		return raw, err
	}

	for _, name := range codings {
		// The -1 means that the length is unknown.
		raw, err = readAll(bodies.Reader(fetch.Decode(bytes.NewReader(raw), bodies, name)), -1, limit)
		if err != nil {
			return nil, err
		}
		raw = slices.Clip(raw)
	}
	return raw, nil
}

// decompress calls the function [decompress], and charges the result to the running hook's memory budget.
func (f *frame) decompress(raw []byte, encodings []string, limit int64) ([]byte, error) {
	if len(encodings) == 0 {
		return raw, nil
	}
	return f.runDecoder(func(bodies *js.Bodies) ([]byte, error) { return decompress(raw, encodings, limit, bodies) })
}

// decompressResponse is like [frame.decompress], for an upstream's body. It also knows Brotli, so that the
// Accept-Encoding of browsers can be forwarded as it is.
func (f *frame) decompressResponse(raw []byte, encodings []string, limit int64) ([]byte, error) {
	if len(raw) == 0 || len(encodings) != 1 || !strings.EqualFold(encodings[0], "br") {
		return f.decompress(raw, encodings, limit)
	}
	return f.runDecoder(func(bodies *js.Bodies) ([]byte, error) {
		return readAll(bodies.Reader(brotli.NewReader(bytes.NewReader(raw))), -1, limit) // -1: the length is unknown
	})
}

// runDecoder runs a decoder without charging its time to the script's CPU limit.
func (f *frame) runDecoder(run func(*js.Bodies) ([]byte, error)) (data []byte, err error) {
	bodies := f.vm.Bodies()
	f.vm.RunBlocking(func() {
		data, err = run(bodies)
		// Only a limited number of scripts may process large bodies at once, each holding a slot. vm.RunBlocking has
		// released this script's slot. bodies.Reserve(0) reacquires one before the script resumes, without charging
		// memory.
		bodies.Reserve(0)
	})
	return data, err
}

package hook

import (
	"bytes"
	"slices"
	"strings"

	"github.com/andybalholm/brotli"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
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
		// The decoder fills its window before it returns a byte, and keeps it while the result waits for memory.
		release, err := bodies.BorrowForCall(brotliWindow(raw[0]))
		if err != nil {
			return nil, err
		}
		defer release()

		return readAll(bodies.Reader(brotli.NewReader(bytes.NewReader(raw))), -1, limit) // -1: the length is unknown
	})
}

// brotliWindow returns the largest window that the decoder may allocate for a Brotli stream with the given first byte
// (RFC 7932, section 9). Encoders declare megabytes for any body, but the decoder takes only what the content needs.
func brotliWindow(first byte) int {
	hasWindowCode := first&1 == 1
	windowCode := (first >> 1) & 0b111
	if !hasWindowCode || windowCode == 0 { // 64 KiB, or rarely 128 KiB
		return memory.SmallBody
	}
	declared := 1 << (17 + windowCode)

	// The header of the first block follows. If that is the only block, the digits of its length bound the content.
	if isLast := (first>>4)&1 == 1; isLast {
		hexDigits := 4 + (first >> 6)
		return min(declared, 1<<(4*hexDigits))
	}
	return declared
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

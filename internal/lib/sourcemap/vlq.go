// Package sourcemap reads and writes source maps, to the extent that bundled modules need. A module's map is inline, in
// its last line.
package sourcemap

import (
	"fmt"
	"strings"
)

// digits is the base64 alphabet. A source map writes numbers as variable-length quantities (VLQs) of these digits, each
// of which holds 5 bits of the number.
const digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdef" + ContinuationDigits

// ContinuationDigits lists the VLQ digits that have the continuation bit set.
const ContinuationDigits = "ghijklmnopqrstuvwxyz0123456789+/"

// The bits of a VLQ digit.
const (
	dataBits        = 5
	dataMask        = 1<<dataBits - 1
	continuationBit = 1 << dataBits // another digit follows
)

// DecodeVLQ decodes the base64 VLQ fields of a segment.
func DecodeVLQ(s string) ([]int, error) {
	fields := make([]int, 0, 5)
	n := 0
	shift := 0

	for i := range len(s) {
		d := strings.IndexByte(digits, s[i])
		if d < 0 || shift > 30 {
			return nil, fmt.Errorf("bad source map segment %q", s)
		}

		n |= (d & dataMask) << shift
		shift += dataBits
		if d&continuationBit != 0 {
			continue
		}

		// The lowest bit of the number is its sign.
		if n&1 != 0 {
			n = -(n >> 1)
		} else {
			n >>= 1
		}
		fields = append(fields, n)
		n = 0
		shift = 0
	}

	if len(fields) == 0 || shift != 0 {
		return nil, fmt.Errorf("bad source map segment %q", s)
	}
	return fields, nil
}

// EncodeVLQ writes n as a base64 VLQ.
func EncodeVLQ(b *strings.Builder, n int) {
	u := n << 1 // the lowest bit is the sign
	if n < 0 {
		u = -n<<1 | 1
	}

	for {
		d := u & dataMask
		u >>= dataBits
		if u > 0 {
			d |= continuationBit
		}
		b.WriteByte(digits[d])
		if u == 0 {
			return
		}
	}
}

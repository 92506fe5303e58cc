package raftstorage

import (
	"net"
	"testing"
)

func TestAdvertiseIPv6(t *testing.T) {
	for _, written := range []string{"2001:db8::7", "[2001:db8::7]", "[2001:db8::7]:7373"} {
		c := &Cluster{Listen: ":7373", Advertise: written}
		must(t, c.checkAdvertise())
		got, err := advertisedAddress(c, &net.TCPAddr{IP: net.IPv6zero, Port: 7373})
		if err != nil || got != "[2001:db8::7]:7373" {
			t.Errorf("%s: got %s, %v", written, got, err)
		}
	}
}

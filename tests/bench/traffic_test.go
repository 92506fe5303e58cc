package bench

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"strconv"
	"testing"
)

// BenchmarkTraffic is what a gateway does all day, over kept connections: routes with and without
// hooks, and scripts that answer. packaging/profile makes the profile of releases from it.
func BenchmarkTraffic(b *testing.B) {
	address := benchmarkServer(b, benchmarkResources).Listeners()[0].Addr().String()
	var requests [][]byte
	for _, path := range []string{"/none", "/headers", "/none", "/await", "/none", "/json", "/answer"} {
		requests = append(requests, fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: bench\r\nUser-Agent: bench\r\n"+
			"Accept: */*\r\nAccept-Encoding: gzip\r\nAuthorization: Bearer x\r\n\r\n", path))
	}

	b.SetParallelism(16)
	b.RunParallel(func(pb *testing.PB) {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			b.Error(err)
			return
		}
		defer conn.Close() //nolint:errcheck // it is over

		answers := bufio.NewReader(conn)
		for i := 0; pb.Next(); i++ {
			if _, err := conn.Write(requests[i%len(requests)]); err != nil {
				b.Error(err)
				return
			}
			if err := skipAnswer(answers); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

// skipAnswer reads a good answer with a Content-Length. It costs next to nothing: what is measured is
// the gateway.
func skipAnswer(r *bufio.Reader) error {
	line, err := r.ReadSlice('\n')
	if err == nil && !bytes.HasPrefix(line, []byte("HTTP/1.1 200 ")) {
		return fmt.Errorf("the answer begins with %q", line)
	}

	length := 0
	for err == nil && len(line) > 2 {
		if line, err = r.ReadSlice('\n'); err == nil {
			if value, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
				length, err = strconv.Atoi(string(bytes.TrimSpace(value)))
			}
		}
	}
	if err == nil {
		_, err = r.Discard(length)
	}

	return err
}

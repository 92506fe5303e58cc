package harness

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// listeningSockets counts the TCP sockets on which a process listens, by their address in the kernel's notation.
func listeningSockets(pid int) (map[string]int, error) {
	dir := fmt.Sprintf("/proc/%d", pid)
	descriptors, err := os.ReadDir(filepath.Join(dir, "fd"))
	if err != nil {
		return nil, err
	}

	// The tables have the sockets of all processes, so the descriptors must tell which belong to this one.
	addresses := map[string]string{}
	for _, table := range []string{"tcp", "tcp6"} {
		err := readListeners(filepath.Join(dir, "net", table), addresses)
		if err != nil && !errors.Is(err, os.ErrNotExist) { // a kernel may lack IPv6
			return nil, err
		}
	}

	counts := map[string]int{}
	for _, descriptor := range descriptors {
		socket, _ := os.Readlink(filepath.Join(dir, "fd", descriptor.Name())) // it may have been closed since
		if address, isListening := addresses[socket]; isListening {
			counts[address]++
			delete(addresses, socket) // several descriptors can refer to one socket
		}
	}
	return counts, nil
}

// readListeners adds the listening sockets of a table like /proc/net/tcp to addresses. A key is what the link of a
// descriptor has, such as "socket:[123]".
func readListeners(table string, addresses map[string]string) error {
	const (
		addressColumn = 1
		stateColumn   = 3
		inodeColumn   = 9
		listening     = "0A"
	)

	file, err := os.Open(table)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()

	rows := bufio.NewScanner(file)
	rows.Scan() // the heading
	for rows.Scan() {
		columns := strings.Fields(rows.Text())
		if len(columns) <= inodeColumn || columns[stateColumn] != listening {
			break // the listeners come first, and thousands of connections may follow
		}
		addresses["socket:["+columns[inodeColumn]+"]"] = columns[addressColumn]
	}
	return rows.Err()
}

package adminguard

import (
	"fmt"
	"os"
	"sync"
)

// adminSockets has the names of all Unix sockets that [Addresses] has found. None is ever removed, because Caddy closes
// old endpoints with a delay.
//
//nolint:gochecknoglobals // admin endpoints belong to the whole process
var adminSockets sync.Map

// CheckSocket returns an error if name is the name of an admin socket, or leads to the same file as one.
func CheckSocket(name string) error {
	file, _ := os.Stat(name) // os.SameFile is false if either file is missing
	for admin := range adminSockets.Range {
		if other, _ := os.Stat(admin.(string)); admin == name || os.SameFile(file, other) {
			return fmt.Errorf("%s is Caddy's admin socket, which no service may use", name)
		}
	}
	return nil
}

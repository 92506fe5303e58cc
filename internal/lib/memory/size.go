package memory

import (
	"errors"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Size returns the memory that the process can have now: the lowest of its cgroups' limits and the machine's memory.
// With an error, the result is the lowest that could be read, or 0.
func Size() (uint64, error) {
	var (
		lowest uint64
		errs   []error
	)
	for _, read := range []memlimit.Provider{memlimit.FromSystem, memlimit.FromCgroup, throttlingLimit} {
		size, err := read()
		switch {
		case isUnlimited(err):
		case err != nil:
			errs = append(errs, err)
		case lowest == 0, size < lowest:
			lowest = size
		}
	}
	return lowest, errors.Join(errs...)
}

// isUnlimited reports whether err says that there is no limit, as opposed to one that could not be read.
func isUnlimited(err error) bool {
	return errors.Is(err, memlimit.ErrNoLimit) ||
		errors.Is(err, memlimit.ErrNoCgroup) ||
		errors.Is(err, memlimit.ErrCgroupsNotSupported)
}

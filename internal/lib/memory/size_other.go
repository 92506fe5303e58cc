//go:build !linux

package memory

import "github.com/KimMachineGun/automemlimit/memlimit"

func throttlingLimit() (uint64, error) { return 0, memlimit.ErrCgroupsNotSupported }

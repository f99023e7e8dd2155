//go:build !linux

package cpu

import "time"

func threadTime() time.Duration { return 0 }

//go:build !linux

package yield

import "time"

func setSlice(time.Duration) {}

package config

import (
	"math"
	"strconv"
)

// minLogDirBytes leaves room for records beside the reserve file and the journal.
const minLogDirBytes = 64 << 20

func logDirMaxBytes() Def {
	d := brokerNumber("varve.log.dir.max.bytes", Long, "-1", false, -1, math.MaxInt64,
		"Most bytes in each log directory, at least 64 MiB, for a limit that the file system does not show, such as "+
			"the sizeLimit of a Kubernetes emptyDir. The broker treats it as the size of the volume. -1: no cap.")
	inRange := d.Check
	d.Check = func(value string) error {
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n >= 0 && n < minLogDirBytes {
			return &InvalidValueError{d.Name, value, "Value must be -1, or at least " + strconv.Itoa(minLogDirBytes)}
		}
		return inRange(value)
	}
	return d
}

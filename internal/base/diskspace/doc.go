// Package diskspace accounts for the space of log directories: the cap in bytes, the throttle on
// writes, and the reserve file. The policy is in tiering/internal/retention, which measures each
// directory and sets its Status.
//
// A Budget is looked up by its directory's path, as the size of a volume is. The directory's lock
// makes the path unique, also among several brokers in one process.
package diskspace

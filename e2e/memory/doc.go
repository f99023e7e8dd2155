// Package memory gives a broker 512 MiB and more clients than fit, and checks that all are served
// and that its peak RSS stays within the limit, also while it compacts ten times its disk, or a slow
// group replays many partitions. It is a test package, for Linux:
// go test -tags e2e -v ./e2e/memory prints the peaks.
package memory

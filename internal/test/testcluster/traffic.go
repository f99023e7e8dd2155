package testcluster

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var socketBytes = regexp.MustCompile(`bytes_(?:acked|received):(\d+)`)

// BytesBetween returns what the open TCP connections from some processes to some addresses have carried in both
// directions, by the kernel's counters and without packet headers. It needs the program ss.
func BytesBetween(pids []int, addrs []string) (sum int64, _ error) {
	out, err := exec.Command("ss", "-tinpHO", "dst "+strings.Join(addrs, " or dst ")).Output()
	for line := range strings.Lines(string(out)) {
		owns := func(pid int) bool { return strings.Contains(line, fmt.Sprintf("pid=%d,", pid)) }
		if slices.ContainsFunc(pids, owns) {
			for _, match := range socketBytes.FindAllStringSubmatch(line, -1) {
				n, _ := strconv.ParseInt(match[1], 10, 64) // it has only digits
				sum += n
			}
		}
	}
	if sum == 0 {
		return 0, errors.Join(errors.New("ss shows no bytes between the brokers"), err)
	}
	return sum, err
}

package cpu

import (
	"reflect"
	"runtime"
	"testing"
	"testing/fstest"
	"time"
)

func TestReadUsage(t *testing.T) {
	t.Parallel()
	const stat = "cpu  9 9 9 1500 15 0\ncpu0 1 0 1 100 1 0\ncpu1 1 0 1 200 2 0\ncpu2 1 0 1 400 4 0\n" +
		"cpu3 1 0 1 800 8 0\nintr 1 2 3 4 5 6\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  Usage
	}{
		"nothing":   {},
		"a sandbox": {files: map[string]string{"proc/stat": "cpu  0 0 0 0 0\ncpu0 0 0 0 0 0\n"}},
		"a machine": {map[string]string{"proc/stat": stat}, Usage{Cores: 4, Idle: 15150 * time.Millisecond}},
		"a cpuset": {map[string]string{"proc/stat": stat, "proc/self/status": "Name:\tv\nCpus_allowed_list:\t0,2-3\n"},
			Usage{Cores: 3, Idle: 13130 * time.Millisecond}},
		"v2, with the quota in a parent": {map[string]string{
			"proc/self/cgroup":           "0::/a/b\n",
			"sys/fs/cgroup/a/b/cpu.max":  "max 100000\n",
			"sys/fs/cgroup/a/b/cpu.stat": "usage_usec 1\n",
			"sys/fs/cgroup/a/cpu.max":    "150000 100000\n",
			"sys/fs/cgroup/a/cpu.stat":   "usage_usec 7000000\nnr_periods 90\nnr_throttled 20\nthrottled_usec 5\n",
		}, Usage{Quotas: []Quota{{"sys/fs/cgroup/a", 1.5, 7 * time.Second, 2 * time.Second}}}},
		"v1, in a container that sees the host's path": {map[string]string{
			"proc/self/cgroup":                    "3:cpuset:/docker/x\n2:cpu,cpuacct:/docker/x\n0::/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "25000\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "50000\n",
			"sys/fs/cgroup/cpu/cpu.stat":          "nr_periods 90\nnr_throttled 20\nthrottled_time 5\n",
			"sys/fs/cgroup/cpuacct/cpuacct.usage": "7000000000\n",
		}, Usage{Quotas: []Quota{{"sys/fs/cgroup/cpu", 0.5, 7 * time.Second, time.Second}}}},
		"v1 without a quota": {files: map[string]string{
			"proc/self/cgroup":                    "1:cpu:/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "-1\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}},
	} {
		root := fstest.MapFS{}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := readUsage(root); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestTheUsageOfThisProcess(t *testing.T) {
	t.Parallel()
	u := ReadUsage()
	if u.Cores == 0 {
		t.Skip("this system has no counters")
	}
	if u.Cores > runtime.NumCPU() || u.Idle <= 0 {
		t.Errorf("%+v, with %d CPUs", u, runtime.NumCPU())
	}
}

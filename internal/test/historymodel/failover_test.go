package historymodel

import (
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestAStandbyLacksAQueue: running brokers bring back the share group, its acknowledgements and a reset.
func TestAStandbyLacksAQueue(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	w := newWorld(newCluster(t, pg.URL(), &transcript{}))
	run := func(steps string) {
		for _, s := range parse(steps) {
			operations[s[0]].run(w, s[1:])
			w.check()
		}
	}
	possible, failed := attempt(func() {
		defer func() { must(w.stop(w.running()...)) }()
		w.start()
		run("create t1 a tiered; create t2 b tiered; write t1 x,y,z; write t2 x,y,z")
		pg.Save()
		run("dequeue t1 release accept; dequeue t2 accept reject; seek-queue t2 2")
		pg.FailOver()
		w.configureQueue() // succeeds once the brokers have agreed
		run("lead 2 1; dequeue t1 accept accept; dequeue t2 accept accept")
	})
	if !possible || failed != nil {
		t.Fatalf("%v\n%s", failed, w.log)
	}
}

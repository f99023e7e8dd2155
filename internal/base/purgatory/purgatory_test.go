package purgatory

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestATouchWakesOnlyWhoWatchesTheKey: of two waiters only the one whose key is touched checks
// again.
func TestATouchWakesOnlyWhoWatchesTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Purgatory[string]
		ready := map[string]bool{}
		checks := map[string]int{}
		done := make(chan string, 2)
		for _, key := range []string{"a", "b"} {
			go func() {
				p.Await(t.Context(), time.Hour, []string{key}, func() bool { checks[key]++; return ready[key] })
				done <- key
			}()
			synctest.Wait()
		}
		if p.Len() != 2 {
			t.Fatalf("%d waiters, want 2", p.Len())
		}

		before := checks["b"]
		ready["a"] = true
		p.Touch("a")
		if got := <-done; got != "a" || checks["b"] != before {
			t.Fatalf("%s woke, b checked %d times more", got, checks["b"]-before)
		}

		ready["b"] = true
		p.Touch("b")
		<-done
		if p.Len() != 0 || len(p.mu.waiters) != 0 {
			t.Fatal("waiters are left")
		}
	})
}

// A change between the first check and the registration of the waiter wakes nobody. So Await has to
// check once more.
func TestAChangeBeforeTheRegistrationIsSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Purgatory[int]
		calls := 0
		start := time.Now()
		if !p.Await(t.Context(), time.Hour, []int{1}, func() bool { calls++; return calls > 1 }) ||
			time.Since(start) > 0 {
			t.Fatal("the change was seen only at the time-out")
		}
	})
}

// AwaitPaced checks at most once per pause, however often its key is touched, and still returns
// when its time is up.
func TestPausesBoundTheChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Purgatory[int]
		var touches sync.WaitGroup
		defer touches.Wait()
		touches.Go(func() {
			for range 1000 {
				<-time.After(time.Millisecond)
				p.Touch(1)
			}
		})
		checks := 0
		start := time.Now()
		if p.AwaitPaced(t.Context(), 998*time.Millisecond, 10*time.Millisecond, []int{1},
			func() bool { checks++; return false }) || time.Since(start) != 998*time.Millisecond {
			t.Errorf("ended after %v", time.Since(start))
		}
		if checks > 103 { // two before the first touch, one at the end
			t.Errorf("%d checks in %v", checks, time.Since(start))
		}
	})
}

// AwaitNews does not check again for touches of keys that have nothing new.
func TestOnlyNewsIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Purgatory[string]
		checks := 0
		news := -1 // the index of a key
		done := make(chan bool)
		go func() {
			done <- p.AwaitNews(t.Context(), time.Hour, 0, []string{"a", "b"},
				func(key int) bool { return key == news }, func() bool { checks++; return news >= 0 })
		}()
		synctest.Wait()
		before := checks
		for range 10 {
			p.Touch("b")
			synctest.Wait()
		}
		if checks != before {
			t.Errorf("%d checks for nothing", checks-before)
		}

		news = 1
		p.Touch("a")
		synctest.Wait()
		if checks != before {
			t.Error("a check for the wrong key")
		}
		p.Touch("b")
		if !<-done {
			t.Error("the news came in vain")
		}
	})
}

// A key that is touched often during a pause is looked at once after it.
func TestManyTouchesCostOneLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Purgatory[string]
		looks := map[int]int{}
		done := make(chan bool)
		go func() {
			done <- p.AwaitNews(t.Context(), 15*time.Millisecond, 10*time.Millisecond, []string{"a", "b"},
				func(key int) bool { looks[key]++; return false }, func() bool { return false })
		}()
		synctest.Wait()
		for range 100 {
			p.Touch("a")
			p.Touch("b")
		}

		<-done
		if looks[0] != 1 || looks[1] != 1 {
			t.Errorf("%v looks, by key", looks)
		}
	})
}

func TestTimeoutAndCancelEndTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Purgatory[int]
		start := time.Now()
		if p.Await(t.Context(), time.Second, []int{1}, func() bool { return false }) ||
			time.Since(start) != time.Second {
			t.Fatal("the time-out did not end the wait in time")
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if p.Await(ctx, time.Hour, []int{1}, func() bool { return false }) {
			t.Fatal("true after cancel")
		}
	})
}

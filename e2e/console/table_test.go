//go:build e2e

package console

import (
	"testing"

	"varve/internal/test/testenv"
)

// TestAPersonUsesATable enables a table, finds out how to connect, and rebuilds it.
func TestAPersonUsesATable(t *testing.T) {
	testenv.All(t)
	s := openShop(t)
	s.open("topics/orders/setting?name=varve.table.commit.interval.ms&value=100")
	s.click("#confirm")
	s.open("topics/orders/table")
	s.click("#enable")
	s.click("#confirm")
	s.reloadUntil("topics/orders/table", "#progress", "100 %")
	s.see("#snippet", "ATTACH")
	s.look("table")
	s.click("#rebuild")
	s.click("#confirm")
	s.see(".note.good", "has begun")
}

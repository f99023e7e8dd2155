//go:build e2e

package console

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

// TestAPersonManagesTopics does without the command line what an administrator does each day.
func TestAPersonManagesTopics(t *testing.T) {
	testenv.All(t)
	s := openShop(t)
	s.createAndConfigureATopic()
	s.findLargeAndBusyTopics()
	s.seeConsumersAndDeleteAGroup()
	s.forkDeleteAndRestore()

	s.reloadUntil("brokers/2", "table", s.cluster.LogDir(2))
	s.look("broker")
}

func (s *shop) createAndConfigureATopic() {
	s.open("topics")
	s.click("#create")
	s.submit("settings", "retention.ms = 30d", "name", "invoices", "partitions", "3", "replicas", "9")
	s.see(".note", "INVALID_REPLICATION_FACTOR")
	s.look("create")
	s.submit("replicas", "2")
	s.see(".note", "The topic is created. It keeps records for 30 days")
	s.click(`td a[href$="/invoices"]`)
	s.click(`.tabs a[href$="/settings"]`)
	s.see("tbody tr", "30 days")

	const change = `a[href$="=retention.ms"]`
	s.click(change)
	s.submit("value", "7d")
	s.see("#effect", "from 2592000000 (30 days) to 604800000 (7 days)")
	s.look("setting")
	s.click("#confirm")
	s.see("tbody tr", "7 days")
	s.look("changed")
	s.resize(phone)
	s.await("a setting's name has the phone's width", `document.querySelector('td').clientWidth > 300`)
	s.await("the settings need no scrolling sideways",
		`document.querySelector('table').clientWidth <= document.querySelector('.table').clientWidth`)
	s.resize(desk)

	s.click(change)
	s.click("#reset")
	s.see("#effect", "to the default, ")
	s.click("#confirm")
	s.see("tr:has("+change+")", "default")
}

func (s *shop) findLargeAndBusyTopics() {
	s.reloadUntil("topics?q=orders", "td:nth-child(3)", " kB")
	s.open("topics")
	s.see("td", "invoices")
	for _, column := range []string{"disk", "bucket", "records"} {
		s.click(`th a[href$="` + column + `"]`)
		s.see("td", "orders")
		s.see("td:nth-child(2)", " kB")
	}

	// A rate counts when records are written, whatever their timestamps say.
	s.see(`[data-rate=payments]`, "0")
	old := time.Now().Add(-time.Hour)
	s.must(s.client.ProduceSync(s.t.Context(), &kgo.Record{Topic: "payments", Timestamp: old}).FirstErr())
	s.click(`th a[href$="rate"]`)
	s.see("td", "payments")
	s.look("sizes")

	s.must(s.client.ProduceSync(s.t.Context(), &kgo.Record{Topic: "invoices", Partition: 2}).FirstErr())
	s.open("topics/invoices/partitions")
	s.click(`th a[href$="disk"]`)
	s.see("td", "2")
	s.look("partition-sizes")
}

func (s *shop) seeConsumersAndDeleteAGroup() {
	member, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Address(1)), kgo.ConsumerGroup("stuck"),
		kgo.ConsumeTopics("payments"), kgo.DisableAutoCommit())
	s.must(err)
	defer member.Close()

	// A group that has never committed has no lag, and not one of 0.
	for _, page := range []string{"topics/payments/consumers", "groups?lag=1"} {
		s.reloadUntil(page, "tbody tr:only-child", "stuck")
		s.see("td:nth-last-child(2)", "–")
	}

	s.open("topics/orders/consumers")
	s.see("tbody tr:only-child", "billing")
	s.see("[data-rate]", "0")
	s.look("consumers")
	s.click("td a")
	s.click("#delete")
	s.look("delete-group")
	s.click("#confirm")
	s.see(".note", "The group is deleted")
	if strings.Contains(s.text("table"), "billing") {
		s.t.Error("the group is still listed")
	}
}

func (s *shop) forkDeleteAndRestore() {
	s.open("topics/orders/partitions")
	s.click("#fork")
	s.submit("as", "orders-test", "until", s.times[100].Format(time.DateTime))
	s.see("#effect", "PARTITION")
	s.look("fork")
	s.click("#confirm")
	s.see("#report", "0 to 49")
	s.look("forked")
	s.reloadUntil("topics?q=orders-test", "td:nth-child(4)", "100")

	s.click("td a")
	s.click("#delete")
	s.look("delete")
	s.submit("confirm", "orders-test")
	s.see(".note", "The topic is deleted")

	s.open("deleted?q=orders-test")
	s.look("restore")
	s.submit("as", "orders-back")
	s.see("h1", "The topic is restored")
	s.reloadUntil("topics?q=orders-back", "td:nth-child(4)", "100")
}

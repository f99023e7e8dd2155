package scenario

import (
	"strings"
	"testing"

	"varve/internal/config"
	"varve/internal/test/testcloud"
	"varve/internal/test/testcluster"
)

func TestTablesDoNotWaitForGlue(t *testing.T) {
	glue := testcloud.StartGlue(t)
	c := startTableCluster(t, true, testcluster.Set(config.TableGlue, glue.URL))
	says := func(line, text string) {
		t.Helper()
		mustSay(t, text, words(line, "--config", c.built.ConfigFile(1))...)
	}
	isCurrent := func() bool {
		current := c.table()
		return glue.Table(tableTopic).Parameters["metadata_location"] == "s3://varve/p/"+current.ServedKey()
	}

	c.add(0, "a")
	c.run("table-publish")
	says("table describe "+tableTopic, "kafka.orders")
	if !isCurrent() {
		t.Fatalf("%+v", glue.Table(tableTopic))
	}

	glue.Before(func(string) string { return "InternalServiceException" })
	c.produce(0, "b")
	c.wantRows("0/0:a 0/1:b")
	err := c.broker.Jobs.RunOnce("table-publish")
	if err == nil || c.broker.Metric(t, "varve_table_publish_failing") != 1 {
		t.Fatal("the failure is not counted:", err)
	}
	says("table list", "not published to Glue")
	says("table describe --wait "+tableTopic, "InternalServiceException")

	glue.Before(nil)
	c.run("table-publish")
	said, err := allOutput(t, words("table describe "+tableTopic, "--config", c.built.ConfigFile(1))...)
	if err != nil || !isCurrent() || strings.Contains(said, "InternalServiceException") {
		t.Fatalf("%v\n%s", err, said)
	}

	c.enable(false)
	c.run("table-unpublish")
	if names := glue.Names(); len(names) > 0 {
		t.Error(names)
	}
}

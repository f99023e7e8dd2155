package cli_test

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/admin/health"
	"varve/internal/admin/mirrorops"
	"varve/internal/admin/movein"
	"varve/internal/admin/newtopic"
	"varve/internal/admin/restore"
	"varve/internal/admin/tiermove"
	"varve/internal/admin/verify"
	"varve/internal/broker"
	"varve/internal/bucket/cost"
	"varve/internal/cli"
	"varve/internal/cli/apply"
	"varve/internal/cli/bucket"
	"varve/internal/cli/cluster"
	configcmd "varve/internal/cli/config"
	"varve/internal/cli/connect"
	"varve/internal/cli/demo"
	"varve/internal/cli/doctor"
	"varve/internal/cli/group"
	"varve/internal/cli/profile"
	registrycmd "varve/internal/cli/registry"
	securitycmd "varve/internal/cli/security"
	"varve/internal/cli/topic"
	"varve/internal/cli/topic/recordjson"
	"varve/internal/cli/version"
	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkaops/redrive"
	"varve/internal/client/kafkaops/topiccopy"
	"varve/internal/mirror"
)

const schemaFile = "testdata/json-schema.txt"

// printedBy has a value of the type that each command gives to output.print. A flag follows the
// command if it leads to another type.
var printedBy = map[string]any{
	"--help-json":           cli.DescribedCommand{},
	"acl why":               securitycmd.Decision{},
	"apply":                 []apply.AppliedStep{},
	"bucket check":          bucket.CheckedBucket{},
	"cluster health":        cluster.HealthReport{},
	"cluster status":        health.Report{},
	"cluster upgrade":       health.Upgrade{},
	"config check":          []broker.SettingMistake{},
	"config diff":           []configcmd.SettingDifference{},
	"config print":          []configcmd.ShownSetting{},
	"demo":                  demo.DemoResult{},
	"doctor":                []doctor.Diagnosis{},
	"group alter-config":    []connect.Outcome{},
	"group describe-config": []topic.SettingReport{},
	"group delete":          []connect.Outcome{},
	"group describe":        []group.GroupReport{},
	"group list":            []group.ListedGroup{},
	"group redrive":         redrive.Result{},
	"topic copy":            []topiccopy.Partition{},
	"group seek":            []group.ShownSeek{},
	"migrate from-kafka":    movein.Result{},
	"profile list":          []profile.ShownProfile{},
	"profile print":         profile.ShownProfile{},
	"restore":               restore.Report{},
	"restore --drill":       restore.DrillReport{},
	"restore accept":        admin.Acceptance{},
	"security acl create":   []securitycmd.ShownACL{},
	"security acl delete":   []securitycmd.ShownACL{},
	"security acl list":     []securitycmd.ShownACL{},
	"security acl why":      securitycmd.Decision{},
	"security quota alter":  []connect.Outcome{},
	"security quota delete": []connect.Outcome{},
	"security quota list":   []securitycmd.ShownQuota{},
	"security user create":  []connect.Outcome{},
	"security user delete":  []connect.Outcome{},
	"security user lock":    []connect.Outcome{},
	"security user unlock":  []connect.Outcome{},
	"security user locks":   []string{},
	"security user list":    []securitycmd.ListedUser{},
	"table describe":        admin.TableInfo{},
	"table list":            []admin.TableSummary{},
	"table rebuild":         admin.TableInfo{},
	"tier accept-loss":      []admin.LostRange{},
	"tier cost":             cost.Report{},
	"tier move":             tiermove.Plan{},
	"tier explain":          admin.TierReport{},
	"tier verify":           verify.Summary{},
	"topic add-partitions":  []connect.Outcome{},
	"topic alter-config":    []connect.Outcome{},
	"topic consume":         recordjson.Shown{},
	"topic create":          []connect.Outcome{},
	"topic delete":          []connect.Outcome{},
	"topic deleted":         []admin.ShownRestorable{},
	"topic describe":        []topic.TopicReport{},
	"topic erase":           topic.ShownReceipt{},
	"topic fork":            []newtopic.Range{},
	"topic list":            []topic.ListedTopic{},
	"topic produce":         recordjson.Shown{},
	"topic restore":         []newtopic.Range{},
	"topic trim-prefix":     []topic.Trimmed{},
	"version":               version.ShownBuild{},

	"cluster config get":             []cluster.BrokerSetting{},
	"cluster config list":            []cluster.BrokerSetting{},
	"cluster config set":             []connect.Outcome{},
	"cluster config unset":           []connect.Outcome{},
	"cluster info":                   cluster.Info{},
	"cluster logdirs describe":       []cluster.LogDirRow{},
	"cluster loggers list":           []cluster.BrokerSetting{},
	"cluster loggers set":            []connect.Outcome{},
	"cluster loggers unset":          []connect.Outcome{},
	"cluster partitions elect":       []connect.Outcome{},
	"cluster partitions list":        []topic.ListedPartition{},
	"cluster txn abort":              []connect.Outcome{},
	"cluster txn describe-producers": []cluster.ListedProducer{},
	"cluster txn list":               []cluster.ListedTransaction{},
	"group offset-delete":            []connect.Outcome{},
	"topic describe-storage":         topic.StorageReport{},

	"cluster drain":                  admin.DrainStatus{},
	"cluster partitions move":        []connect.Outcome{},
	"cluster partitions move-cancel": []connect.Outcome{},
	"cluster partitions move-status": []kafkaops.MoveProgress{},
	"cluster plan":                   admin.Plan{},

	"mirror alter":    mirrorops.Change{},
	"mirror create":   mirrorops.Change{},
	"mirror delete":   mirrorops.Change{},
	"mirror failover": mirrorops.Change{},
	"mirror pause":    mirrorops.Change{},
	"mirror promote":  mirrorops.Change{},
	"mirror resume":   mirrorops.Change{},
	"mirror resync":   mirrorops.Change{},
	"mirror status":   []mirror.Status{},

	"registry compatibility-level get":    []registrycmd.ShownSetting{},
	"registry compatibility-level set":    []registrycmd.ShownSetting{},
	"registry contexts":                   []string{},
	"registry import":                     registrycmd.ImportResult{},
	"registry mode get":                   []registrycmd.ShownSetting{},
	"registry mode reset":                 []registrycmd.ShownSetting{},
	"registry mode set":                   []registrycmd.ShownSetting{},
	"registry schema check-compatibility": registrycmd.Compatibility{},
	"registry schema create":              registrycmd.ShownSchema{},
	"registry schema delete":              []connect.Outcome{},
	"registry schema get":                 []registrycmd.ShownSchema{},
	"registry schema list":                []registrycmd.ShownSchema{},
	"registry schema references":          []registrycmd.ShownSchema{},
	"registry subject delete":             []connect.Outcome{},
	"registry subject list":               []string{},
}

// A schema has a line for each value in the JSON of a command, with its path and its type.
type schema struct {
	t     *testing.T
	lines []string
	open  map[reflect.Type]string // the paths of the objects that the current value lies in
}

// add adds the lines of a value, by the rules of encoding/json. An optional value may be missing.
func (s *schema) add(path string, of reflect.Type, optional bool) {
	remark := ""
	if optional {
		remark = ", may be missing"
	} else if of.Kind() == reflect.Pointer {
		remark = " or null"
	}
	if of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	if outer, found := s.open[of]; found {
		s.lines = append(s.lines, fmt.Sprintf("%s: as %s%s", path, outer, remark))
		return
	}

	kind := s.kindOf(path, of)
	s.lines = append(s.lines, path+": "+kind+remark)
	switch kind {
	case "list":
		s.add(path+"[]", of.Elem(), false)
	case "map":
		s.add(path+".*", of.Elem(), false)
	case "object":
		s.open[of] = path
		s.addFields(path, of)
		delete(s.open, of)
	}
}

func (s *schema) addFields(path string, of reflect.Type) {
	for field := range of.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case field.Anonymous && name == "":
			s.addFields(path, field.Type)
		case options != "" && options != "omitempty" && options != "omitzero":
			s.t.Errorf("%s.%s: this test does not know the options %q", path, name, options)
		case field.IsExported() && name != "-":
			s.add(path+"."+cmp.Or(name, field.Name), field.Type, options != "")
		}
	}
}

// kindOf returns what JSON makes of a type.
func (s *schema) kindOf(path string, of reflect.Type) string {
	zero := reflect.New(of).Elem()
	switch zero.Addr().Interface().(type) {
	case encoding.TextMarshaler: // times and ids
		return "string"
	case *json.RawMessage: // the user's own
		return "any"
	case json.Marshaler:
		s.t.Errorf("%s: %v writes its JSON itself, so its fields say nothing", path, of)
	}

	switch kind := of.Kind(); {
	case kind == reflect.Bool:
		return "boolean"
	case kind == reflect.String:
		return "string"
	case zero.CanInt(), zero.CanUint():
		return "integer"
	case zero.CanFloat():
		return "number"
	case kind == reflect.Slice && of.Elem().Kind() == reflect.Uint8:
		return "base64"
	case kind == reflect.Slice, kind == reflect.Array:
		return "list"
	case kind == reflect.Map:
		return "map"
	case kind == reflect.Struct:
		return "object"
	}
	s.t.Errorf("%s: %v has no fixed type in JSON", path, of)
	return "unknown"
}

// TestJSONSchema holds the commands to what docs/cli.md promises to scripts: fields may be added,
// and none is renamed or removed. That is why -update only adds lines to the file.
func TestJSONSchema(t *testing.T) {
	t.Parallel()
	cli.EachCommand(cli.Root(), func(cmd *cobra.Command) {
		name := strings.TrimPrefix(cmd.CommandPath(), "varve ")
		if has := cmd.Flag("format") != nil; has != (printedBy[name] != nil) {
			t.Errorf("varve %s has --format: %v, but printedBy has %T for it", name, has, printedBy[name])
		}
	})

	s := schema{t: t, open: map[reflect.Type]string{}}
	for _, name := range slices.Sorted(maps.Keys(printedBy)) {
		s.add(name+" $", reflect.TypeOf(printedBy[name]), false)
	}

	text, err := os.ReadFile(schemaFile)
	check(t, err)
	promised := strings.FieldsFunc(string(text), func(char rune) bool { return char == '\n' })
	for _, line := range promised {
		if !slices.Contains(s.lines, line) {
			t.Errorf("scripts rely on this, and it is printed no more: %s", line)
		}
	}

	if *update && !t.Failed() {
		check(t, os.WriteFile(schemaFile, []byte(strings.Join(s.lines, "\n")+"\n"), 0o644))
		return
	}
	for _, line := range s.lines {
		if !slices.Contains(promised, line) {
			t.Errorf("%s lacks %q: run go test ./internal/cli -run TestJSONSchema -update", schemaFile, line)
		}
	}
}

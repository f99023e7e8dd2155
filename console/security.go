package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A securityPage is one of three tables.
type securityPage struct {
	List    string // users, acls or quotas
	Columns []string
	Rows    []securityRow
	Add     string // the address of an empty form; empty: the person may change nothing
	Pager   pager
	Note    string
}

type securityRow struct {
	Cells []string
	Edit  string // the address of its form
}

func (p *securityPage) add(edit string, cells ...string) {
	p.Rows = append(p.Rows, securityRow{cells, edit})
}

// security shows the users, the ACLs or the quotas, as the field list says.
func (v *visit) security() error {
	page := securityPage{List: cmp.Or(v.text("list"), "users")}
	var err error
	toChange := kmsg.ACLOperationAlter
	switch page.List {
	case "users":
		err = v.listUsers(&page)
	case "acls":
		err = v.listACLs(&page)
	case "quotas":
		err, toChange = v.listQuotas(&page), toAlterConfigs
	default:
		err = badInput("The list has to be users, acls or quotas.")
	}
	if err != nil {
		return err
	}

	if page.Columns != nil && v.may(toChange, theCluster) {
		page.Add = link("edit/" + strings.TrimSuffix(page.List, "s"))
	}
	rows := slices.DeleteFunc(page.Rows, func(row securityRow) bool { return !v.matches(row.Cells...) })
	slices.SortFunc(rows, func(a, b securityRow) int { return slices.Compare(a.Cells, b.Cells) })
	page.Rows, page.Pager = paged(v, rows, rowsPerPage)
	return v.show("security", "security", "Security", page)
}

func (v *visit) listUsers(page *securityPage) error {
	if err := v.require(toDescribe, theCluster); err != nil {
		return err
	}
	answer, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}

	page.Columns = []string{"User", "Logs in by"}
	page.Note = "Users of certificates, OAuth and sasl.jaas.config are not listed."
	for _, user := range answer.Results {
		var mechanisms []string
		for _, c := range user.CredentialInfos {
			name := map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}[c.Mechanism]
			mechanisms = append(mechanisms, fmt.Sprintf("%s (%d iterations)", name, c.Iterations))
		}
		page.add(link("edit/user", "name", user.User), user.User, strings.Join(mechanisms, ", "))
	}
	return errorOf(answer.ErrorCode, answer.ErrorMessage)
}

func (v *visit) listACLs(page *securityPage) error {
	if err := v.require(toDescribe, theCluster); err != nil {
		return err
	}
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType = kmsg.ACLResourceTypeAny
	request.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	request.Operation = kmsg.ACLOperationAny
	request.PermissionType = kmsg.ACLPermissionTypeAny
	answer, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	if answer.ErrorCode == kerr.SecurityDisabled.Code {
		page.Note = "authorizer.class.name is not set, so everybody may do everything."
		return nil
	}

	page.Columns = []string{"Principal", "Decision", "Operation", "Resource", "Name", "From host"}
	page.Note = "Super users may do everything, whatever ACLs say."
	for _, resource := range answer.Resources {
		kind := resource.ResourceType.String()
		if resource.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			kind += ", prefixed"
		}
		for _, acl := range resource.ACLs {
			form := link("edit/acl", "action", remove, "principal", acl.Principal, "permission", acl.PermissionType,
				"operation", acl.Operation, "resource", resource.ResourceType, "pattern", resource.ResourcePatternType,
				"name", resource.ResourceName, "host", acl.Host)
			page.add(form, acl.Principal, strings.ToLower(acl.PermissionType.String()),
				acl.Operation.String(), strings.ToLower(kind), resource.ResourceName, acl.Host)
		}
	}
	return errorOf(answer.ErrorCode, answer.ErrorMessage)
}

func (v *visit) listQuotas(page *securityPage) error {
	if err := v.require(toDescribeConfigs, theCluster); err != nil {
		return err
	}
	answer, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}

	page.Columns = []string{"For", "Quota", "Limit"}
	page.Note = "Each broker counts for itself."
	for _, entry := range answer.Entries {
		var whose []string
		var fields []any
		for _, part := range entry.Entity {
			whose = append(whose, entityInWords(part.Type, part.Name))
			fields = append(fields, part.Type, *cmp.Or(part.Name, new(eachEntity)))
		}
		for _, limit := range entry.Values {
			value := strconv.FormatFloat(limit.Value, 'f', -1, 64)
			page.add(link("edit/quota", append(fields, "key", limit.Key, "limit", value)...),
				strings.Join(whose, ", "), limit.Key, value)
		}
	}
	return errorOf(answer.ErrorCode, answer.ErrorMessage)
}

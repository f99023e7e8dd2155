package console

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/client/accessplan"
	"varve/internal/client/clusterfile"
	"varve/internal/client/kafkaops"
	"varve/metadata"
	"varve/security"
)

// The brokers authorize and audit these changes, as they do those of any client.

const remove = "delete"

func mayAlterCluster(v *visit) error { return v.require(kmsg.ACLOperationAlter, theCluster) }

// previewOf returns a change that shows an access plan. The person who confirms it accepts its side effects.
func previewOf(p plan.Plan, then string) *change {
	sentences := func(lines []string) string {
		if len(lines) == 0 {
			return ""
		}
		return textfmt.Printable("This " + strings.Join(lines, ". It ") + ".")
	}

	c := &change{Effect: sentences(p.Changes), Warning: sentences(plan.Plan{Removals: p.Removals}.Lines()), then: then}
	if len(p.Lines()) == 0 {
		c.Effect = "This changes nothing."
	}
	return c
}

var userEdit = edit{Title: "Change a user", section: "security", open: mayAlterCluster, plan: (*visit).planUser,
	Fields: []field{{Name: "action", Label: "Action", Choices: []string{"set the password", remove}},
		{Name: "name", Label: "Name"}}}

func (v *visit) planUser() (*change, error) {
	name, store := v.r.Form.Get("name"), kafkaops.Users{Admin: kadm.NewClient(v.client)}
	if strings.TrimSpace(name) == "" {
		return nil, badInput("The user needs a name.")
	}
	users, err := store.List(v.ctx)
	if err != nil {
		return nil, err
	}

	deletes := v.text("action") == remove
	planChange := accessplan.SetPassword
	if deletes {
		planChange = accessplan.DeleteUser
	}
	p, err := planChange(name, len(users[name]) > 0)
	if err != nil {
		return nil, badInput("%v", err)
	}

	c := previewOf(p, link("security", "done", 1))
	c.NeedsPassword = !deletes
	c.apply = func() error {
		if deletes {
			return kafkaops.DeleteUser(v.ctx, store, name)
		}
		if password := v.r.PostForm.Get("password"); password != "" {
			return store.SetPassword(v.ctx, name, password, security.MinIterations)
		}
		return badInput("The password is empty.")
	}
	return c, nil
}

var aclEdit = edit{Title: "Change an ACL", section: "security", open: mayAlterCluster, plan: (*visit).planACL,
	Fields: []field{{Name: "action", Label: "Action", Choices: []string{"add", remove}},
		{Name: "principal", Label: "Principal, such as User:alice"},
		{Name: "permission", Label: "Decision", Choices: strings.Fields("ALLOW DENY")},
		{Name: "operation", Label: "Operation", Choices: strings.Fields("READ WRITE CREATE DELETE ALTER DESCRIBE " +
			"DESCRIBE_CONFIGS ALTER_CONFIGS CLUSTER_ACTION IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS ALL")},
		{Name: "resource", Label: "Resource",
			Choices: strings.Fields("TOPIC GROUP CLUSTER TRANSACTIONAL_ID DELEGATION_TOKEN USER")},
		{Name: "pattern", Label: "Pattern", Choices: strings.Fields("LITERAL PREFIXED")},
		{Name: "name", Label: "Name, or * for all"}, {Name: "host", Label: "From the IP address (empty: any)"}}}

func (v *visit) chosenACL() (metadata.ACL, error) {
	principal := v.r.Form.Get("principal")
	a := metadata.ACL{Principal: clusterfile.Principal(principal), Name: v.r.Form.Get("name"),
		Host: cmp.Or(v.text("host"), "*"), Allow: v.text("permission") == "ALLOW"}
	err := errors.Join(a.Operation.UnmarshalText([]byte(v.text("operation"))),
		a.Resource.UnmarshalText([]byte(v.text("resource"))),
		a.Pattern.UnmarshalText([]byte(v.text("pattern"))))
	if a.Resource == theCluster.Type {
		a.Name = theCluster.Name
	}
	if principal == "" || a.Name == "" {
		return a, badInput("An ACL needs a principal and a name.")
	}
	return a, err
}

func (v *visit) planACL() (*change, error) {
	a, err := v.chosenACL()
	if err != nil {
		return nil, err
	}
	authorizer := v.console.cfg.Authorizer
	if authorizer == nil {
		return nil, badInput("The brokers have no ACLs, because authorizer.class.name is not set.")
	}
	now := accessplan.ACLs{Open: &authorizer.OpenWithoutACL, Caller: string(v.user().Principal())}
	if access := authorizer.Access(); access != nil {
		now.All = access.ACLs
	}
	then := link("security", "list", "acls", "done", 1)

	if v.text("action") == remove {
		if !slices.Contains(now.All, a) {
			return nil, badInput("There is no such ACL.")
		}
		c := previewOf(now.Delete([]metadata.ACL{a}), then)
		c.apply = func() error { return v.deleteACL(a) }
		return c, nil
	}

	p, err := now.Create([]metadata.ACL{a})
	if err != nil {
		return nil, badInput("%v", err)
	}
	c := previewOf(p, then)
	c.apply = func() error { return v.createACL(a) }
	return c, nil
}

func (v *visit) createACL(a metadata.ACL) error {
	request := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: a.Resource,
		ResourceName: a.Name, ResourcePatternType: a.Pattern, Principal: a.Principal, Host: a.Host,
		Operation: a.Operation, PermissionType: kafkaops.PermissionType(a)}}}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	return refusalOf(response.Results[0].ErrorCode, response.Results[0].ErrorMessage)
}

func (v *visit) deleteACL(a metadata.ACL) error {
	request := kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: a.Resource,
		ResourceName: &a.Name, ResourcePatternType: a.Pattern, Principal: &a.Principal, Host: &a.Host,
		Operation: a.Operation, PermissionType: kafkaops.PermissionType(a)}}}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	result := response.Results[0]
	if len(result.MatchingACLs) == 0 {
		return cmp.Or(refusalOf(result.ErrorCode, result.ErrorMessage), badInput("There is no such ACL."))
	}
	return refusalOf(result.MatchingACLs[0].ErrorCode, result.MatchingACLs[0].ErrorMessage)
}

// eachEntity stands for the default of an entity type in a quota's form, as in Kafka's tools.
const eachEntity = clusterfile.DefaultEntity

var quotaEdit = edit{Title: "Change a quota", section: "security", plan: (*visit).planQuota,
	open: func(v *visit) error { return v.require(toAlterConfigs, theCluster) },
	Fields: []field{{Name: "user", Label: "User, or " + eachEntity + " for each"},
		{Name: "client-id", Label: "Client id"}, {Name: "ip", Label: "IP address"},
		{Name: "key", Label: "Quota", Choices: strings.Fields("producer_byte_rate consumer_byte_rate " +
			"request_percentage controller_mutation_rate connection_creation_rate")},
		{Name: "limit", Label: "Limit on each broker (empty: none)"}}}

func (v *visit) planQuota() (*change, error) {
	entity, err := v.chosenEntity()
	if err != nil {
		return nil, err
	}
	key, limit := v.text("key"), v.text("limit")
	set, unset := map[string]string{key: limit}, []string(nil)
	if limit == "" {
		set, unset = nil, []string{key}
	}

	now, err := v.quotasOf(entity)
	if err != nil {
		return nil, err
	}
	p, err := accessplan.Quotas(entity, now, set, unset)
	if err != nil {
		return nil, badInput("%v", err)
	}

	c := previewOf(p, link("security", "list", "quotas", "done", 1))
	c.apply = func() error { return v.alterQuota(entity, key, limit, false) }
	return c, v.alterQuota(entity, key, limit, true)
}

func (v *visit) chosenEntity() (entity metadata.QuotaEntity, _ error) {
	for _, kind := range clusterfile.EntityTypes {
		name := v.r.Form.Get(kind)
		if name == "" {
			continue
		}
		if err := clusterfile.NameEntity(&entity, kind, name); err != nil {
			return entity, badInput("%v", err)
		}
	}
	if entity == (metadata.QuotaEntity{}) {
		return entity, badInput("A quota needs a user, a client id or an IP address.")
	}
	return entity, nil
}

// quotasOf asks this broker, which alone sees the person at the browser's address.
func (v *visit) quotasOf(entity metadata.QuotaEntity) (map[string]float64, error) {
	request := kmsg.DescribeClientQuotasRequest{Strict: true}
	for _, part := range entityParts(entity) {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: part.Type, Match: part.Name}
		if part.Name == nil {
			component.MatchType = kmsg.QuotasMatchTypeDefault
		}
		request.Components = append(request.Components, component)
	}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return nil, err
	}

	quotas := map[string]float64{}
	for _, entry := range response.Entries {
		for _, quota := range entry.Values {
			quotas[quota.Key] = quota.Value
		}
	}
	return quotas, refusalOf(response.ErrorCode, response.ErrorMessage)
}

// alterQuota sets a quota, or removes it if limit is empty.
func (v *visit) alterQuota(entity metadata.QuotaEntity, key, limit string, dryRun bool) (err error) {
	op := kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: limit == ""}
	if !op.Remove {
		if op.Value, err = clusterfile.ParseQuota(limit); err != nil {
			return err
		}
	}

	request := kmsg.AlterClientQuotasRequest{ValidateOnly: dryRun, Entries: []kmsg.AlterClientQuotasRequestEntry{
		{Entity: entityParts(entity), Ops: []kmsg.AlterClientQuotasRequestEntryOp{op}}}}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	return refusalOf(response.Entries[0].ErrorCode, response.Entries[0].ErrorMessage)
}

func entityParts(entity metadata.QuotaEntity) (parts []kmsg.AlterClientQuotasRequestEntryEntity) {
	for kind, name := range clusterfile.EntityNames(entity) {
		part := kmsg.AlterClientQuotasRequestEntryEntity{Type: kind}
		if name != eachEntity {
			part.Name = &name
		}
		parts = append(parts, part)
	}
	return parts
}

func entityInWords(kind string, name *string) string {
	if name == nil {
		return "each " + kind
	}
	return fmt.Sprintf("%s %q", kind, *name)
}

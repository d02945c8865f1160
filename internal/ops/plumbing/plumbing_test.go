package plumbing

import (
	"testing"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// users is the purpose of what is not internal.
const users = ""

func shop() Inventory {
	return Inventory{
		Topics: map[string]Topic{
			"shop.orders": {}, "mails": {}, "dead": {},
			"__consumer_offsets": {Internal: true},
			"__scheduled.mails":  {Schedule: true},
			"__scheduled.gone":   {Schedule: true},
		},
		Groups: map[string]Group{
			"eu.billing": {Reads: []string{"shop.orders"}, LetterTopics: []string{"dead", "shop.orders.eu.billing.retry.9"}},
			"java":       {Reads: []string{"shop.orders"}},
		},
		Connectors: map[string]connectorstatus.Connector{"crm": {Name: "crm"}, "retry": {Name: "retry"}},
	}
}

func TestRolesOfTopics(t *testing.T) {
	for name, want := range map[string]string{
		"__consumer_offsets":                   "state of the brokers",
		"__connectors":                         "reports of the connectors",
		"__millrace_mirror":                    "state of the mirror",
		"__scheduled.mails":                    "schedule of mails",
		"__connectors.crm":                     "position of connector crm",
		"mails.millrace-connector.crm.retry.1": "retries of connector crm",
		"shop.orders.eu.billing.retry.2":       "retries of group eu.billing",

		"dead": users, "crm.dead": users, "dlq.mailer": users, "1": users, "mails.retry.1": users,
		"__mine": users, "__audit": users, "__connectors.backup": users,
		"__scheduled.gone":                         users,
		"__scheduled.shop.orders":                  users,
		"shop.orders.java.retry.1":                 users,
		"mails.eu.billing.retry.1":                 users,
		"shop.orders.eu.billing.retry.01":          users,
		"shop.orders.eu.billing.retry.9":           users,
		"mails.millrace-connector.crm.retry.2":     users,
		"mails.millrace-connector.crm.old.retry.1": users,
	} {
		role, isInternal := shop().Topic(name)
		if role.Purpose != want || isInternal != (want != users) {
			t.Errorf("%s: got %q, %t; want %q", name, role.Purpose, isInternal, want)
		}
	}
}

func TestRolesOfGroups(t *testing.T) {
	for _, test := range []struct{ id, reads, want string }{
		{"millrace-connector.crm", "mails", "instances of connector crm"},
		{"millrace-connector.retry", "mails", "instances of connector retry"},
		{"millrace-connector.crm.retry", "mails.millrace-connector.crm.retry.1", "retries of connector crm"},
		{"millrace-redrive.dead", "dead", "redrives from dead"},
		{"millrace-redrive.dead/1", "dead", "redrives from dead"},
		{"eu.billing.retry", "shop.orders.eu.billing.retry.1", "retries of group eu.billing"},
		{"millrace-connector.unknown", "mails", users},
		{"millrace-redrive.dead", "mails", users},
		{"eu.billing.retry", "dead", users},
		{"java.retry", "shop.orders.java.retry.1", users},
		{"crm", "mails", users},
	} {
		inventory := shop()
		inventory.Groups[test.id] = Group{Reads: []string{test.reads}}

		role, isInternal := inventory.Group(test.id)
		if role.Purpose != test.want || isInternal != (test.want != users) {
			t.Errorf("%+v: got %q, %t", test, role.Purpose, isInternal)
		}
	}
}

package doctor

import (
	"slices"

	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// The verdicts that only an [Item] can have.
const (
	// ToDo is an item with a warning or a failure.
	ToDo Status = "to_do"
	// Skipped is an item that the user has decided against.
	Skipped Status = "skipped"
	// ByHand is an item that no program can check from here.
	ByHand Status = "by_hand"
)

// The items of the checklist that are not an area of the usual report.
const (
	itemReplicas   = "replicas"
	itemRacks      = "racks"
	itemMembership = "membership"
	itemDurability = "durability"
	itemArchive    = "archive"
	itemEncryption = "encryption"
	itemErasures   = "erasures"
	itemRetention  = "retention"
	itemSecurity   = "security"
	itemHTTP       = "http"
	itemClients    = "clients"
	itemMetrics    = "metrics"
)

// Item is one item of the checklist for production.
type Item struct {
	Name   string `json:"name"`
	Status Status `json:"status"`
	// Goal says what holds if the item is ok, or what to do if it is checked by hand.
	Goal string `json:"goal"`
	// Checks are those on which the status rests.
	Checks []Check `json:"checks"`
}

// items is the checklist, in the order of docs/operations/production.md.
var items = []Item{
	{Name: areaAddresses, Goal: "this machine reaches every broker, and they reach each other"},
	{Name: areaHealth, Goal: "the cluster is healthy, and has no warnings"},
	{Name: itemReplicas, Goal: "the cluster survives the loss of any one broker"},
	{Name: itemRacks, Goal: "the cluster survives the loss of any one rack"},
	{Name: itemMembership, Goal: "a broker on an empty disk would join no other cluster"},
	{Name: itemDurability, Goal: "every topic syncs a record before it is acknowledged"},
	{Name: itemArchive, Goal: "the archive is up to date, and no topic is left out"},
	{Name: itemEncryption, Goal: "the whole archive is encrypted, with the tiered records"},
	{Name: itemErasures, Goal: "the erasures that you may see are finished, and have no leftovers"},
	{Name: areaDisk, Goal: "each broker has free space, on a file system that lasts"},
	{Name: itemRetention, Goal: "the topics that expire have size limits that fit on the disks"},
	{Name: areaLimits, Goal: "memory, open files and counts have room"},
	{Name: areaClocks, Goal: "the clocks agree"},
	{Name: areaVersions, Goal: "all brokers run one version, and no upgrade is unfinished"},
	{Name: itemSecurity, Goal: "clients and brokers need TLS and a login, and ACLs are enforced"},
	{Name: itemHTTP, Goal: "other machines get no data over HTTP without TLS and a login"},
	{Name: itemClients, Goal: "no client of the last hour has a finding"},
	{Name: itemMetrics, Goal: "each broker's metrics were read in the last five minutes"},
	{Name: "volumes", Status: ByHand, Goal: "segment files are not encrypted, so encrypt the volumes; give each backup --key-file"},
	{Name: "alerts", Status: ByHand, Goal: "stop a broker, and see that an alert reaches somebody"},
	{Name: "restore", Status: ByHand, Goal: "restore the archive into a new cluster on other machines"},
}

// ItemNames returns the names of the checklist's items.
func ItemNames() (names []string) {
	for _, item := range items {
		names = append(names, item.Name)
	}
	return names
}

// movedChecks has the item of each check that does not count for the item named like its area.
var movedChecks = map[struct{ area, name string }]string{
	{areaAddresses, "join"}:                itemMembership,
	{areaAddresses, "expect_cluster"}:      itemMembership,
	{areaHealth, "replicas"}:               itemReplicas,
	{areaHealth, tags.RackWarning}:         itemRacks,
	{areaHealth, tags.ArchiveWarning}:      itemArchive,
	{areaHealth, tags.ClockWarning}:        areaClocks,
	{areaHealth, tags.CertificatesWarning}: itemSecurity,
	{areaHealth, "clients"}:                itemClients,
}

// item returns the name of the item for which a check counts.
func (c Check) item() string {
	if name, moved := movedChecks[struct{ area, name string }{c.Area, c.Name}]; moved {
		return name
	}
	return c.Area
}

// Checklist is the JSON of "millrace doctor --production".
type Checklist struct {
	// OK says that every item is ok, skipped or left to be checked by hand.
	OK    bool   `json:"ok"`
	Items []Item `json:"items"`
}

// Production is what the checklist needs beside a report.
type Production struct {
	// Topics are those that the user may describe, with the internal ones. TopicsErr says why they are
	// not known.
	Topics    []Topic
	TopicsErr error
	// Erasures are those that the user may see.
	Erasures erasure.Overview
	// NextSecurityStep returns the next step of "millrace security status", or "" if there is none.
	NextSecurityStep func(map[int32]*tags.BrokerStatus) string
	// Skip names the items that the user has decided against.
	Skip []string
}

// Checklist sorts the report's checks into the items of the checklist for production, and adds the checks
// that would only nag somebody who tries Millrace out.
func (r Report) Checklist(p Production) Checklist {
	answered := len(r.Route.Seeds) > 0
	checks := r.Checks
	if answered {
		checks = slices.Concat(r.survey.checkProduction(r.health, p), checks)
	}

	byItem := map[string][]Check{}
	for _, c := range checks {
		if c.Name == "expect_cluster" && c.Hint != "" {
			// A cluster has to start without the flag, so the usual report only advises it.
			c = c.is(Warning, "not every broker has --expect-cluster")
		}

		// The usual report and the checks for production may both name the brokers that did not answer.
		item := c.item()
		isRepeat := c.Status == NotChecked && slices.Contains(byItem[item], c)
		if !isRepeat {
			byItem[item] = append(byItem[item], c)
		}
	}

	list := Checklist{OK: true}
	for _, item := range items {
		item.Checks = []Check{}
		switch {
		case slices.Contains(p.Skip, item.Name):
			item.Status = Skipped
		case item.Status != ByHand:
			item = item.judged(byItem[item.Name], answered)
			list.OK = list.OK && item.Status == OK
		}
		list.Items = append(list.Items, item)
	}
	return list
}

// judged returns the item with its checks, and the status that follows from them. An item is ok only if
// it has checks, and all of them are.
func (item Item) judged(checks []Check, answered bool) Item {
	item.Checks = checks
	if len(checks) == 0 {
		reason := "no broker answered"
		if answered {
			reason = "the brokers do not tell this"
		}
		item.Checks = []Check{newCheck(item.Name, "brokers").is(NotChecked, "%s", reason)}
	}

	item.Status = OK
	for _, c := range item.Checks {
		switch c.Status {
		case Warning, Failure:
			item.Status = ToDo
			return item
		case NotChecked:
			item.Status = NotChecked
		}
	}
	return item
}

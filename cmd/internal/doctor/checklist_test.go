package doctor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// site is all that the checklist is made from.
type site struct {
	world
	Production
	margin       tags.Margin
	securityStep string
}

// readySite returns three brokers of 100 GB for which every item is ok.
func readySite() *site {
	s := &site{world: threeBrokers(), margin: tags.Margin{Survives: tags.SurvivesAnyRack}}
	s.each(func(p *probe) {
		p.status.Setup = &tags.Setup{FileSystem: "xfs", SinceScrape: new(int64(20))}
		p.status.Margin = &s.margin
		p.status.Membership = &tags.Membership{Joins: true, ExpectsCluster: true}
		p.status.Archive = &tags.ArchiveStatus{URL: "s3://backups", Point: 1, Age: 5, Interval: 60}
		p.status.Archive.Encryption = tags.ArchiveEncryption{Key: "a", State: tags.EncryptionComplete}
		p.status.Security = &tags.Security{Listeners: []tags.SecurityListener{{Name: "SASL_SSL", Login: true}}}
		p.status.Limits = []tags.Limit{{Of: "topics", Used: 1, Max: 100}}
	})
	s.Topics = []Topic{{Name: "orders", Replicas: map[int32]int{1: 2, 2: 2, 3: 2}, Settings: map[string]string{
		"cleanup.policy": "delete", "retention.ms": "604800000", "retention.bytes": "20000000000",
		"local.retention.ms": "-2", "local.retention.bytes": "-2", "millrace.durability": "fsync", "millrace.archive.backup": "true",
	}}}
	return s
}

// set changes settings of the site's topic, given as KEY=VALUE.
func (s *site) set(settings ...string) {
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		s.Topics[0].Settings[key] = value
	}
}

func (s *site) checklist() Checklist {
	survey := s.survey()
	report := Report{Route: survey.route(), survey: survey, health: Health{Margin: s.margin}}
	report.Checks = append(s.checks(), checkHealth(nil, nil), newCheck(areaHealth, "clients").is(OK, "no findings"))

	s.NextSecurityStep = func(map[int32]*tags.BrokerStatus) string { return s.securityStep }
	return report.Checklist(s.Production)
}

// verdicts are the statuses of the items that are neither ok nor checked by hand.
type verdicts map[string]Status

func notChecked(names ...string) verdicts {
	v := verdicts{}
	for _, name := range names {
		v[name] = NotChecked
	}
	return v
}

// expectChecklist demands the verdicts, and a text in the items' checks.
func expectChecklist(t *testing.T, list Checklist, want verdicts, text string) {
	t.Helper()
	got := verdicts{}
	var checks []Check
	for _, item := range list.Items {
		if item.Status != OK && item.Status != ByHand {
			got[item.Name] = item.Status
		}
		checks = append(checks, item.Checks...)
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v, from:\n%s", got, want, lines(checks))
	}

	wantOK := !slices.ContainsFunc(slices.Collect(maps.Values(want)), func(s Status) bool { return s != Skipped })
	if list.OK != wantOK {
		t.Errorf("OK is %t with %v", list.OK, got)
	}
	expect(t, checks, text)
}

type checklistCase struct {
	change func(*site)
	want   verdicts
	text   string
}

func runChecklistCases(t *testing.T, cases map[string]checklistCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := readySite()
			c.change(s)
			expectChecklist(t, s.checklist(), c.want, c.text)
		})
	}
}

func TestChecklistJudgesBrokers(t *testing.T) {
	second := func(change func(*tags.BrokerStatus)) func(*site) {
		return func(s *site) { change(s.broker(2).status) }
	}
	runChecklistCases(t, map[string]checklistCase{
		"ready":    {func(*site) {}, verdicts{}, "brokers 1, 2 and 3: its file system is xfs"},
		"no racks": {func(s *site) { s.margin.Survives = tags.SurvivesAnyBroker }, verdicts{"racks": ToDo}, "no broker has a rack"},
		"no racks by choice": {func(s *site) {
			s.margin.Survives, s.Skip = tags.SurvivesAnyBroker, []string{"racks"}
		}, verdicts{"racks": Skipped}, "!no broker has a rack"},
		"one replica": {func(s *site) {
			s.margin = tags.Margin{Survives: tags.SurvivesNone, Shortfalls: []tags.Shortfall{{Partitions: 1, Example: "a/0", Reason: "only 1 replica"}}}
		}, verdicts{"replicas": ToDo, "racks": NotChecked}, "a/0: only 1 replica"},
		"not secured": {func(s *site) { s.securityStep = "enforce the ACLs" }, verdicts{"security": ToDo}, "| enforce the ACLs"},

		"any cluster":    {second(func(b *tags.BrokerStatus) { b.Membership.ExpectsCluster = false }), verdicts{"membership": ToDo}, "--expect-cluster=c"},
		"no archive":     {second(func(b *tags.BrokerStatus) { b.Archive = nil }), verdicts{"archive": ToDo, "encryption": NotChecked}, "broker 2: no archive"},
		"empty archive":  {second(func(b *tags.BrokerStatus) { b.Archive.Point = 0 }), verdicts{"archive": ToDo, "encryption": NotChecked}, "no point yet"},
		"clear archive":  {second(func(b *tags.BrokerStatus) { b.Archive.Encryption.Key = "" }), verdicts{"encryption": ToDo}, "is not encrypted"},
		"clear points":   {second(func(b *tags.BrokerStatus) { b.Archive.Encryption.State = tags.EncryptionExpiring }), verdicts{"encryption": ToDo}, "clear objects until"},
		"in a directory": {second(func(b *tags.BrokerStatus) { b.Archive.URL = "/mnt/archive" }), verdicts{"archive": NotChecked}, "may lie on a broker's machine"},
		"late archive":   {second(func(b *tags.BrokerStatus) { b.Archive.Age = 600 }), verdicts{"archive": ToDo}, "is late"},
		"tmpfs":          {second(func(b *tags.BrokerStatus) { b.Setup.FileSystem = "tmpfs" }), verdicts{"disk": ToDo}, "broker 2: its file system is tmpfs"},
		"few files":      {second(func(b *tags.BrokerStatus) { b.FileLimit = 1024 }), verdicts{"limits": ToDo}, "only 1024 files"},
		"no login":       {second(func(b *tags.BrokerStatus) { b.Security.Listeners[0].Login = false }), verdicts{"security": ToDo}, "needs no login"},
		"no ACL needed":  {second(func(b *tags.BrokerStatus) { b.Setup.AllowsIfNoACL = true }), verdicts{"security": ToDo}, "has no ACL"},
		"open HTTP":      {second(func(b *tags.BrokerStatus) { b.Setup.HTTPRisk = "no TLS" }), verdicts{"http": ToDo}, "network: no TLS"},
		"never scraped":  {second(func(b *tags.BrokerStatus) { b.Setup.SinceScrape = nil }), verdicts{"metrics": ToDo}, "since the start"},
		"scraped once":   {second(func(b *tags.BrokerStatus) { *b.Setup.SinceScrape = 301 }), verdicts{"metrics": ToDo}, "last five minutes"},
	})
}

func TestChecklistJudgesTopics(t *testing.T) {
	with := func(settings ...string) func(*site) { return func(s *site) { s.set(settings...) } }
	const tiered, unlimited = "remote.storage.enable=true", "retention.bytes=-1"
	runChecklistCases(t, map[string]checklistCase{
		"fits":          {with(), verdicts{}, "let broker 1 fill 60%"},
		"too large":     {with("retention.bytes=30000000000"), verdicts{"retention": ToDo}, "let broker 3 fill 90%"},
		"largest limit": {with(fmt.Sprint("retention.bytes=", 1<<63-1)), verdicts{"retention": ToDo}, "stay below 80%"},
		"only by age":   {with(unlimited), verdicts{"retention": ToDo}, "millrace topic alter orders --set retention.bytes=SIZE"},
		"kept forever":  {with(unlimited, "retention.ms=-1"), verdicts{}, "fill 0%"},
		"compacted":     {with(unlimited, "cleanup.policy=compact"), verdicts{}, "fill 0%"},
		"tiered by age": {with(tiered, unlimited, "retention.ms=-1", "local.retention.ms=1000"), verdicts{"retention": ToDo}, "local.retention.bytes=SIZE"},
		"tiered, large": {with(tiered, "retention.bytes=900000000000", "local.retention.bytes=1000000000"), verdicts{}, "fill 3%"},
		"not synced":    {with("millrace.durability=replicated"), verdicts{"durability": ToDo}, "topic orders: with"},
		"left out":      {with("millrace.archive.backup=false"), verdicts{"archive": ToDo}, "topic orders: left out"},
	})
}

func TestChecklistIsNeverOKForWhatItCouldNotCheck(t *testing.T) {
	ofTopics := notChecked("durability", "archive", "retention")
	ofStatus := notChecked("addresses", "membership", "durability", "archive", "encryption", "disk", "retention", "limits", "clocks", "versions", "security", "http", "metrics")
	runChecklistCases(t, map[string]checklistCase{
		"hidden topic":    {func(s *site) { s.Topics = nil }, ofTopics, "may not read the settings of 1 topic"},
		"hidden settings": {func(s *site) { s.Topics[0].Settings = nil }, ofTopics, "may not read the settings of 1 topic"},
		"no listing":      {func(s *site) { s.TopicsErr = errors.New("timed out") }, ofTopics, "not known: timed out"},
		"no erasures":     {func(s *site) { s.Erasures.Problem = "no quorum" }, notChecked("erasures"), "unknown: no quorum"},
		"no health":       {func(s *site) { s.margin = tags.Margin{} }, notChecked("replicas", "racks"), "did not tell its health"},
		"no volume":       {func(s *site) { s.broker(2).volumes[0].total = -1 }, notChecked("disk", "retention"), "size of its volume"},
		"dev":             {func(s *site) { s.broker(2).status.Setup.CustomFiles = true }, notChecked("disk", "durability"), "may skip syncs"},
		"part of a status": {func(s *site) { s.broker(2).status.Setup = nil },
			notChecked("addresses", "membership", "durability", "archive", "encryption", "disk", "retention", "security", "http", "metrics"), "broker 2: not Millrace, or too old"},
		"denied": {func(s *site) {
			s.each(func(p *probe) { p.status, p.statusErr = nil, kerr.ClusterAuthorizationFailed })
		}, ofStatus, "needs Describe on the cluster"},
	})

	for _, item := range (Report{}).Checklist(Production{}).Items {
		if item.Status != NotChecked && item.Status != ByHand {
			t.Errorf("without a broker, %s is %s", item.Name, item.Status)
		}
	}
}

package doctor

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// recentScrape is how long ago a broker's metrics may have been read. Prometheus forgets a series after
// that time.
const recentScrape = 5 * time.Minute

// roll sorts a cluster's brokers by what they have told.
type roll struct {
	// told are those that have sent a status.
	told []member
	// The others have not answered, have refused, or have answered without a whole status.
	silent, denied, mute []int32
}

func (s *survey) roll() (r roll) {
	for _, node := range nodesOf(s.endpoints) {
		p := s.probeOf(node)
		switch {
		case p == nil:
			r.silent = append(r.silent, node)
		case errors.Is(p.statusErr, kerr.ClusterAuthorizationFailed):
			r.denied = append(r.denied, node)
		case p.status != nil && p.status.Setup != nil && p.status.Security != nil:
			r.told = append(r.told, member{node, p})
		case p.statusErr != nil:
			r.silent = append(r.silent, node)
		default:
			r.mute = append(r.mute, node)
		}
	}
	return r
}

// gaps says which brokers could not be checked for an item, and why.
func (r roll) gaps(item string) (checks []Check) {
	c := newCheck(item, "brokers")
	if len(r.silent) > 0 {
		checks = append(checks, c.is(NotChecked, "no answer from %s", brokerList(r.silent)))
	}
	if len(r.denied) > 0 {
		checks = append(checks, c.deniedBy(r.denied))
	}
	if len(r.mute) > 0 {
		checks = append(checks, c.is(NotChecked, "%s: not Millrace, or too old to tell this", brokerList(r.mute)))
	}
	return checks
}

// each judges every broker that has told its status, and names the others. Brokers with the same verdict
// share a line.
func (r roll) each(item string, judge func(*tags.BrokerStatus) Check) []Check {
	var verdicts []Check
	nodes := map[Check][]int32{}
	for _, m := range r.told {
		verdict := judge(m.status)
		if nodes[verdict] == nil {
			verdicts = append(verdicts, verdict)
		}
		nodes[verdict] = append(nodes[verdict], m.id)
	}

	var checks []Check
	for _, verdict := range verdicts {
		checks = append(checks, verdict.is(verdict.Status, "%s: %s", brokerList(nodes[verdict]), verdict.Message))
	}
	return append(checks, r.gaps(item)...)
}

// checkProduction makes the checks that the usual report lacks. The area of each is its item.
func (s *survey) checkProduction(health Health, p Production) []Check {
	all := s.roll()

	checks := slices.Concat(
		all.gaps(areaAddresses),
		checkMargin(health.Margin, all),
		all.gaps(itemMembership),
		checkHasArchive(all),
		all.each(itemEncryption, checkEncryption),
		[]Check{checkErasures(p.Erasures)},
		checkNextSecurityStep(all, p.NextSecurityStep),
		all.each(itemSecurity, checkACLDefault),
		all.each(areaDisk, checkBrokerFileSystem),
		all.each(itemHTTP, checkHTTP),
		all.each(itemMetrics, checkScrape),
		checkSyncs(all),
		checkTopics(all, p),
	)
	if len(nodesOf(s.endpoints)) == 1 {
		checks = append(checks, newCheck(itemMembership, "brokers").is(NotChecked, "a single broker has no others to join"))
	}
	return checks
}

// checkMargin judges the items replicas and racks by the margin that "millrace cluster health" shows.
func checkMargin(margin tags.Margin, all roll) []Check {
	replicas := newCheck(itemReplicas, "margin")
	racks := newCheck(itemRacks, "margin")
	survives := "the cluster survives " + margin.Survives.Words()

	switch margin.Survives {
	case tags.SurvivesAnyRack:
		return []Check{replicas.is(OK, "%s", survives), racks.is(OK, "%s", survives)}

	case tags.SurvivesAnyBroker:
		reason := "no broker has a rack"
		if len(margin.Shortfalls) > 0 {
			reason = margin.Shortfalls[0].String()
		}
		racks = racks.is(Warning, "the cluster may not survive the loss of a rack or zone: %s", reason).
			hint("run brokers in three racks or zones, each with --rack NAME; if replicas then still share one, run: millrace cluster balance")
		return []Check{replicas.is(OK, "%s", survives), racks}

	case tags.SurvivesNone:
		if len(margin.Shortfalls) > 0 {
			survives += ": " + margin.Shortfalls[0].String()
		}
		replicas = replicas.is(Warning, "%s", survives).hint("keep three brokers or more up and in sync, and give every topic three replicas")
		return []Check{replicas, racks.is(NotChecked, "this needs the item replicas first")}
	}

	if len(all.told) == 0 {
		return slices.Concat(all.gaps(itemReplicas), all.gaps(itemRacks))
	}
	const unknown = "the cluster did not tell its health"
	return []Check{replicas.is(NotChecked, unknown), racks.is(NotChecked, unknown)}
}

// checkHasArchive demands an archive with a recent point. The usual report tells of its other problems.
func checkHasArchive(all roll) []Check {
	return all.each(itemArchive, func(s *tags.BrokerStatus) Check {
		c := newCheck(itemArchive, "exists")
		switch {
		case s.Archive == nil:
			return c.is(Warning, "no archive, so a deleted topic or a lost cluster cannot be restored").
				hint("start all brokers with --archive URL; if you run millrace backup on a schedule instead, use --skip archive")
		case s.Archive.Point == 0:
			return c.is(Warning, "the archive has no point yet").hint("see: millrace archive status")
		case s.Archive.Late():
			return c.is(Warning, "the archive is late").hint("see: millrace archive status")
		case !strings.Contains(s.Archive.URL, "://"):
			return c.is(NotChecked, "the archive is up to date, but its directory may lie on a broker's machine").
				hint("choose a bucket; if %s is mounted from another machine, use --skip archive", s.Archive.URL)
		}
		return c.is(OK, "the archive is up to date")
	})
}

// checkEncryption demands that the archive has no clear object.
func checkEncryption(s *tags.BrokerStatus) Check {
	c := newCheck(itemEncryption, "archive")
	switch {
	case s.Archive == nil || s.Archive.Point == 0:
		return c.is(NotChecked, "this needs the item archive first")
	case s.Archive.Encryption.Key == "":
		return c.is(Warning, "the archive is not encrypted, so whoever can read it has all records").
			hint("run millrace security key FILE, and start all brokers with --archive-key-file FILE")
	case s.Archive.Encryption.State != tags.EncryptionComplete:
		return c.is(Warning, "the archive is %s", s.Archive.Encryption).hint("see: millrace archive status")
	}
	return c.is(OK, "the archive is %s", s.Archive.Encryption)
}

// checkErasures demands that no erasure has work left, or leftovers. What expires by itself needs nobody.
func checkErasures(erasures erasure.Overview) Check {
	c := newCheck(itemErasures, "status")
	switch {
	case len(erasures.Unfinished) > 0:
		return c.is(Warning, "%s", erasures).hint("see: millrace erase status %d", slices.Max(erasures.Unfinished))
	case erasures.Problem != "":
		return c.is(NotChecked, "%s", erasures)
	}
	return c.is(OK, "%s", erasures)
}

// checkNextSecurityStep passes on what "millrace security status" advises, which needs all brokers.
func checkNextSecurityStep(r roll, nextStep func(map[int32]*tags.BrokerStatus) string) []Check {
	if len(r.gaps(itemSecurity)) > 0 {
		// The brokers that are missing here are also missing for checkACLDefault, which names them.
		return nil
	}

	statuses := map[int32]*tags.BrokerStatus{}
	for _, m := range r.told {
		statuses[m.id] = m.status
	}

	c := newCheck(itemSecurity, "next_step")
	if step := nextStep(statuses); step != "" {
		return []Check{c.is(Warning, "the cluster is not secured yet, as millrace security status shows").hint("%s", step)}
	}
	return append(r.each(itemSecurity, checkLogins), c.is(OK, "millrace security status has no next step"))
}

// checkLogins looks for a listener that admits strangers beside those that ask for a login.
func checkLogins(s *tags.BrokerStatus) Check {
	c := newCheck(itemSecurity, "logins")
	for _, l := range s.Security.Listeners {
		if !l.Login {
			return c.is(Warning, "the listener %s needs no login", l.Name).
				hint("give it SASL_SSL or ssl.client.auth=required, or take it out of the key listeners")
		}
	}
	return c.is(OK, "every listener needs a login")
}

func checkACLDefault(s *tags.BrokerStatus) Check {
	c := newCheck(itemSecurity, "acl_default")
	if s.Setup.AllowsIfNoACL {
		return c.is(Warning, "every user may use a topic or group that has no ACL").
			hint("create the ACLs that clients need, and restart without allow.everyone.if.no.acl.found")
	}
	return c.is(OK, "allow.everyone.if.no.acl.found is off")
}

// customFiles explains why nothing is known of the files and syncs of a broker with tags.Setup.CustomFiles.
const customFiles = "another program handles the files and may skip syncs, as millrace dev does"

func checkBrokerFileSystem(s *tags.BrokerStatus) Check {
	if s.Setup.CustomFiles {
		return newCheck(areaDisk, "file_system").is(NotChecked, customFiles)
	}
	return checkFileSystem(s.Setup.FileSystem)
}

// checkSyncs looks for brokers that may not sync whatever their topics say.
func checkSyncs(r roll) []Check {
	return r.each(itemDurability, func(s *tags.BrokerStatus) Check {
		c := newCheck(itemDurability, "syncs")
		if s.Setup.CustomFiles {
			return c.is(NotChecked, customFiles)
		}
		return c.is(OK, "syncs go to the operating system")
	})
}

func checkHTTP(s *tags.BrokerStatus) Check {
	c := newCheck(itemHTTP, "exposure")
	if risk := s.Setup.HTTPRisk; risk != "" {
		return c.is(Warning, "--http-addr is open to the network: %s", risk).
			hint("give it TLS and a login, without millrace.http.api=open or millrace.http.metrics.login=false; or bind it to 127.0.0.1")
	}
	return c.is(OK, "the HTTP port needs TLS and a login, or is closed to other machines")
}

func checkScrape(s *tags.BrokerStatus) Check {
	const hint = "have Prometheus scrape /metrics at each broker's --http-addr, with the rules of: millrace generate prometheus-alerts"
	c := newCheck(itemMetrics, "scrape")
	switch seconds := s.Setup.SinceScrape; {
	case seconds == nil:
		return c.is(Warning, "nothing has read the metrics since the start").hint(hint)
	case *seconds > int64(recentScrape.Seconds()):
		return c.is(Warning, "nothing has read the metrics in the last five minutes").hint(hint)
	}
	return c.is(OK, "the metrics are being read")
}

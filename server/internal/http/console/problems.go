package console

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/rules/diagnosis"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/http/history"
)

// problems returns what is wrong with the cluster.
func (p *page) problems(brokers []*metadata.Broker, partitions []partition, states map[metadata.NodeID]history.Broker) []diagnosis.Problem {
	facts := p.facts(brokers, partitions, states)

	// The remedy for a full disk depends on the replicas' sizes, for which all brokers have to be asked.
	if slices.ContainsFunc(facts.Brokers, func(b diagnosis.Broker) bool { return b.Full }) {
		health, err := p.admin().Health(p.ctx)
		if err == nil {
			return health.Problems
		}
	}
	return diagnosis.Problems(facts)
}

// facts describes the cluster as this broker sees it. states has the brokers that have reported
// theirs, and is empty for a user who may not describe the cluster.
func (p *page) facts(brokers []*metadata.Broker, partitions []partition, states map[metadata.NodeID]history.Broker) (f diagnosis.Facts) {
	_, hasController := p.config.Cluster.Controller()
	f.Metadata.Leaderless = !hasController

	widest := map[metadata.NodeID]int{}
	for _, q := range partitions {
		replicas := q.target().Replicas
		for _, replica := range replicas {
			widest[replica.Node] = max(widest[replica.Node], len(replicas))
		}
	}

	conditions := p.conditions()
	for _, b := range brokers {
		state := states[b.Node]
		replaced := conditions[b.Node].Replaced
		f.Brokers = append(f.Brokers, diagnosis.Broker{
			ID:           int32(b.Node),
			Down:         !p.isUp(b) && !replaced,
			Replaced:     replaced,
			Rack:         b.Rack,
			Drained:      p.view.Drained(b.Node),
			Cordoned:     p.view.Cordoned(b.Node),
			MostReplicas: widest[b.Node],
			Full:         state.DiskLow,
			SpaceAdvice:  state.DiskAdvice,
		})
		f.Warnings.Add(int32(b.Node), p.redacted().Warnings(state.Warnings))
	}

	for _, q := range partitions {
		switch {
		case q.leaderless():
			f.Leaderless = append(f.Leaderless, q.facts())
		case q.underReplicated():
			lagging := q.facts()
			lagging.MinInSync = p.config.MinInSync(q.topic)
			f.UnderReplicated = append(f.UnderReplicated, lagging)
		}
	}
	return f
}

// facts describes a partition with a problem.
func (q partition) facts() diagnosis.Partition {
	facts := diagnosis.Partition{Topic: q.topic.Name, Number: q.number, Leader: int32(q.leader)}
	for _, replica := range q.target().Members() {
		if !slices.Contains(facts.Replicas, int32(replica.Node)) {
			facts.Replicas = append(facts.Replicas, int32(replica.Node))
		}
	}

	adding, _ := q.target().Moves()
	for _, node := range slices.Concat(adding, q.target().Abandoned()) {
		facts.Arriving = append(facts.Arriving, int32(node))
	}

	for _, node := range q.inSync {
		facts.InSync = append(facts.InSync, int32(node))
	}
	return facts
}

// addProblems shows the problems that "cluster health" shows.
func (p *page) addProblems(problems []diagnosis.Problem) {
	p.diagnosed = true
	for _, problem := range problems {
		n := notice{Tone: warn, Title: sentence(problem.String()), Text: sentence(problem.Hint), Link: detailsOf(problem)}
		if n.Link.Href == p.name() {
			n.Link = link{}
		}
		if problem.Symptom {
			n.Text = ""
		}
		if problem.Severity == diagnosis.Failure {
			n.Tone = bad
		}
		if !problem.Since.IsZero() {
			n.Text = "It began at " + problem.Since.UTC().Format(time.DateTime) + " UTC. " + n.Text
		}
		p.add(n)
	}
}

// detailsOf returns the link to the page that has more about a problem, if there is one.
func detailsOf(problem diagnosis.Problem) link {
	switch problem.Name {
	case diagnosis.BrokerDown, diagnosis.Drained:
		return link{Text: "Show the brokers", Href: "brokers"}
	case diagnosis.Leaderless, diagnosis.UnderReplicated:
		return link{Text: "Show the partitions", Href: to("brokers", "problems", "on")}
	}
	return link{}
}

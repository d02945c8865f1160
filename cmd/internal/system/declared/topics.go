package declared

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cmd/internal/yamlfile"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

const maxPartitions, maxReplicas = 1 << 20, 1 << 14

// managedKeys are the topic configurations that a file cannot have, with what to use instead.
var managedKeys = map[string]string{
	protocol.KeyedKey:          "write keyed: true beside config",
	protocol.ScheduleKey:       "write schedule: true beside config",
	protocol.SchedulePausedKey: "run millrace schedule pause",
	protocol.ImportSourceKey:   "it belongs to millrace mirror",
	protocol.OriginKey:         "it belongs to millrace restore and millrace mirror",
}

// IsManaged reports whether a topic configuration is one that a file cannot have under config.
func IsManaged(key string) bool { return managedKeys[key] != "" }

func (l *loader) readTopic(entry yamlfile.Node) {
	t := Topic{Entry: l.declare("topic", entry.Key, entry.At)}
	if err := metadata.CheckTopicName(t.Name); err != nil {
		l.Faultf(t.At, "%w", err)
	}
	if target, isSchedule := protocol.ScheduleTarget(t.Name); isSchedule {
		l.Faultf(t.At, "%s is the name of a schedule; declare it with the key schedule of topic %s", t.Name, target)
	}

	f := readFields(entry, topicKeys)
	if value, given := f["schedule"]; given {
		t.Schedule = readSchedule(value)
	}

	if t.Schedule.State == ScheduleAbsent {
		// A topic and its schedule can be deleted together.
		t.Absent = f.isAbsent("topic", "schedule")
	} else {
		t.Absent = f.isAbsent("topic")
	}
	t.Partitions = f.count("partitions", maxPartitions)
	t.Replicas = f.count("replicas", maxReplicas)
	t.Keyed = f.optionalBool("keyed")
	t.Config = readConfig(f)
	if value, given := f["validation"]; given {
		t.Validation = readValidation(value)
	}

	for _, s := range t.Config {
		if IsManaged(s.Name) {
			l.Faultf(s.At, "%s is not allowed here; %s", s.Name, managedKeys[s.Name])
		}
		if t.Validation.Configs()[s.Name] != "" {
			l.Faultf(s.At, "%s is declared twice, since validation sets it too", s.Name)
		}
	}
	l.system.Topics = append(l.system.Topics, t)
}

func readSchedule(value yamlfile.Node) Schedule {
	if !value.IsMapping() {
		if value.Bool() {
			return Schedule{State: ScheduleWanted}
		}
		return Schedule{State: ScheduleFalse}
	}

	f := readFields(value, scheduleKeys)
	if f.isAbsent("schedule") {
		return Schedule{State: ScheduleAbsent}
	}
	return Schedule{State: ScheduleWanted, Partitions: f.count("partitions", maxPartitions), Repeating: readRepeating(f)}
}

func readValidation(value yamlfile.Node) Validation {
	if strings.EqualFold(value.Text(), "false") {
		// Tools that follow YAML 1.1 rewrite off like this.
		return ValidationOff
	}
	return Validation(value.OneOf(validations...))
}

func (l *loader) readQueue(entry yamlfile.Node) {
	q := Queue{Entry: l.declare("queue", entry.Key, entry.At)}
	f := readFields(entry, queueKeys)
	q.Absent = f.isAbsent("queue")

	for _, key := range slices.Sorted(maps.Keys(queueConfigs)) {
		value, given := f[key]
		if !given {
			continue
		}

		s := readSetting(queueConfigs[key], value)
		q.Config = append(q.Config, s)
		if s.Name == protocol.LetterTopicKey && !s.Absent {
			q.DeadLetter = s.Value
			if err := metadata.CheckTopicName(s.Value); err != nil {
				value.Faultf("%w", err)
			}
		}
	}

	for _, s := range readConfig(f) {
		if slices.ContainsFunc(q.Config, func(other Setting) bool { return other.Name == s.Name }) {
			l.Faultf(s.At, "%s is declared twice, since %s sets it too", s.Name, QueueKey(s.Name))
		}
		if s.Name == protocol.QueueDefaultsKey && s.Absent {
			l.Faultf(s.At, "%s cannot be absent, since a new queue gets it; write safe or kafka", s.Name)
		}
		q.Config = append(q.Config, s)
	}

	if topics, given := f["topics"]; given {
		q.Topics = readQueueTopics(topics, q.DeadLetter)
	}

	l.checkBackoff(q)
	l.system.Queues = append(l.system.Queues, q)
}

// readQueueTopics returns the topics of a queue, each once.
func readQueueTopics(list yamlfile.Node, deadLetter string) (names []string) {
	for _, item := range list.Names() {
		name := item.Text()
		err := metadata.CheckTopicName(name)

		switch {
		case name == "":
			// Text has recorded the fault.
		case err != nil:
			item.Faultf("%w", err)
		case name == deadLetter:
			item.Faultf("the queue reads topic %s, so its dead_letter must be another", name)
		case !slices.Contains(names, name):
			names = append(names, name)
		}
	}
	return names
}

// checkBackoff finds a backoff above its maximum, which brokers would accept and never use.
func (l *loader) checkBackoff(q Queue) {
	millis := map[string]int{}
	for _, s := range q.Config {
		millis[s.Name], _ = strconv.Atoi(s.Value) // brokers reject what is no number
	}

	if most := millis[protocol.MaxBackoffKey]; most > 0 && millis[protocol.BackoffKey] > most {
		l.Faultf(q.At, "the backoff of queue %s is more than its max_backoff", q.Name)
	}
}

// checkTopicNames finds two topics that no cluster can have together.
func (l *loader) checkTopicNames() {
	byMetricName := map[string]string{}
	for _, t := range l.system.Topics {
		if t.Absent {
			continue
		}

		name := strings.ReplaceAll(t.Name, ".", "_")
		if other, taken := byMetricName[name]; taken {
			l.Faultf(t.At, "topic %s collides with %s, since '.' and '_' count as the same", t.Name, other)
		}
		byMetricName[name] = t.Name
	}
}

// checkDeadLetters finds a dead-letter topic that is declared in a way that takes no letters.
func (l *loader) checkDeadLetters() {
	queueOf := map[string]string{}
	for _, q := range l.system.Queues {
		queueOf[q.DeadLetter] = q.Name
	}

	for _, t := range l.system.Topics {
		queue, isLetterTopic := queueOf[t.Name]
		if !isLetterTopic {
			continue
		}

		if t.Absent {
			l.Faultf(t.At, "topic %s is absent, and is the dead_letter of queue %s", t.Name, queue)
		}
		for _, s := range t.Config {
			if s.Name == protocol.TakesLettersKey && !strings.EqualFold(s.Value, "true") {
				l.Faultf(s.At, "%s must be true, since the topic is the dead_letter of queue %s", s.Name, queue)
			}
		}
	}
}

// LimitReplicas gives no topic more replicas than a cluster for development has brokers.
func (s *System) LimitReplicas(brokers int) {
	for i := range s.Topics {
		s.Topics[i].Replicas = min(s.Topics[i].Replicas, brokers)
	}
}

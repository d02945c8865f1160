package audit

import (
	"context"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/network"
)

// The types of resources that changes have.
const (
	onTopic   = "topic"
	onGroup   = "group"
	onUser    = "user"
	onACL     = "acl"
	onQuota   = "quota"
	onBroker  = "broker"
	onCluster = "cluster"
)

// noResult stands for the error code of a change about which the response says nothing certain.
const noResult int16 = -2

// change is what a request asks for one resource, with the error code that the client got.
type change struct {
	kind, name string
	code       int16
	details    []string
}

// rejected reports whether it is certain that nothing has changed.
func (c *change) rejected() bool { return c.code != 0 && outcomeOf(c.code) != unknown }

// describer lists the changes of one request.
type describer func(request kmsg.Request, response kmsg.Response) []change

func describe[Q kmsg.Request, R kmsg.Response](list func(Q, R) []change) describer {
	return func(q kmsg.Request, r kmsg.Response) []change { return list(q.(Q), r.(R)) }
}

// describers has the APIs that make administrative changes.
var describers = map[kmsg.Key]describer{
	kmsg.CreateTopics:              describe(createTopics),
	kmsg.DeleteTopics:              describe(deleteTopics),
	kmsg.DeleteRecords:             describe(deleteRecords),
	kmsg.CreatePartitions:          describe(createPartitions),
	kmsg.WriteTxnMarkers:           describe(writeTxnMarkers),
	kmsg.DeleteGroups:              describe(deleteGroups),
	kmsg.OffsetDelete:              describe(offsetDelete),
	kmsg.AlterShareGroupOffsets:    describe(alterShareOffsets),
	kmsg.DeleteShareGroupOffsets:   describe(deleteShareOffsets),
	kmsg.ElectLeaders:              describe(electLeaders),
	kmsg.AlterPartitionAssignments: describe(reassign),
	kmsg.UpdateFeatures:            describe(updateFeatures),
	kmsg.UnregisterBroker:          describe(unregisterBroker),
	kmsg.AlterConfigs:              describe(alterConfigs),
	kmsg.IncrementalAlterConfigs:   describe(incrementalAlterConfigs),
	kmsg.CreateACLs:                describe(createACLs),
	kmsg.DeleteACLs:                describe(deleteACLs),
	kmsg.AlterClientQuotas:         describe(alterQuotas),
	kmsg.AlterUserSCRAMCredentials: describe(alterUsers),

	kmsg.DescribeUserSCRAMCredentials: describe(exportUsers),
	kmsg.ShareAcknowledge:             describe(redriveQueue),
	kmsg.DescribeCluster:              describe(adoptArchive),
}

// IsChange reports whether a request asks for an administrative change, and not only whether one
// would be possible. A backup of the users' credentials counts as one.
func IsChange(request kmsg.Request) bool {
	if request == nil || describers[kmsg.Key(request.Key())] == nil {
		return false
	}
	if election, ok := request.(*kmsg.ElectLeadersRequest); ok {
		return !onlyReports(election)
	}
	if users, ok := request.(*kmsg.DescribeUserSCRAMCredentialsRequest); ok {
		return tags.Has(&users.UnknownTags, tags.Verifiers)
	}
	if c, ok := request.(*kmsg.DescribeClusterRequest); ok {
		return tags.Has(&c.UnknownTags, tags.ArchiveAdopt) && len(tags.Get(&c.UnknownTags, tags.ArchiveAdopt)) == 0
	}
	if acks, ok := request.(*kmsg.ShareAcknowledgeRequest); ok {
		return tags.Has(&acks.UnknownTags, tags.Redrive) && !tags.Has(&acks.UnknownTags, tags.RedriveCheck)
	}
	validate := reflect.ValueOf(request).Elem().FieldByName("ValidateOnly")
	return !validate.IsValid() || !validate.Bool()
}

// Request is a request for which IsChange holds, with its outcome.
type Request struct {
	Session *network.Session
	// API is the name of the request's API.
	API  string
	Body kmsg.Request
	// Response is nil if the handler has failed.
	Response kmsg.Response
	// View is the metadata after the request.
	View *metadata.View
	// Stopping is done once the broker begins to stop. It ends the waits for the queue.
	Stopping context.Context
}

// Change records each change that a request has asked for. It leaves out the response's messages,
// which may quote a secret. Between two changes it waits for a queue that is long but moving.
func (l *Log) Change(r Request) {
	if l == nil {
		return
	}
	var changes []change
	if r.Response != nil {
		changes = describers[kmsg.Key(r.Body.Key())](r.Body, r.Response)
	} else {
		changes = []change{{code: noResult}}
	}
	for i, c := range changes {
		if c.kind == onUser && c.rejected() {
			if _, exists := r.View.User(c.name); !exists {
				c.name = "" // it may be a password
			}
		}
		if i > 0 && !c.rejected() {
			l.pace(r.Stopping)
		}
		l.change(r.Session, r.API, c)
	}
}

// CreatedAutomatically records how the creation of a topic for a Metadata request has ended.
func (l *Log) CreatedAutomatically(s *network.Session, topic string, code int16) {
	if l != nil {
		l.change(s, "CreateTopics", change{onTopic, topic, code, []string{"automatic"}})
	}
}

func (l *Log) change(s *network.Session, api string, c change) {
	e := event{facts: facts{Type: typeChange, Outcome: outcomeOf(c.code), Operation: api, ResourceType: c.kind, Resource: c.name}, Details: c.details}
	if e.from(s.Principal, s.Listener, s.RemoteAddr); c.code != 0 && c.code != noResult {
		e.Reason = kerr.TypedErrorForCode(c.code).Message
	}
	if !e.essential() || len(c.details) <= maxDetails {
		l.record(e)
		return
	}
	for e.Details = range slices.Chunk(c.details, maxDetails) {
		l.record(e)
	}
}

// outcomeOf returns what an error code says of a change. A controller that resigns, and a coordinator
// that gives up waiting for its write, may have made it.
func outcomeOf(code int16) string {
	switch code {
	case 0:
		return succeeded
	case noResult, kerr.RequestTimedOut.Code, kerr.UnknownServerError.Code, kerr.NotController.Code, kerr.CoordinatorNotAvailable.Code:
		return unknown
	case kerr.TopicAuthorizationFailed.Code, kerr.GroupAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code:
		return denied
	}
	return failed
}

// results holds the error codes of a response by resource, since its order may differ from the
// request's.
type results[K comparable] map[K]int16

// add notes a code. If a request names a resource twice and only one of the two succeeds, the
// response does not say which.
func (r results[K]) add(key K, code int16) {
	if before, twice := r[key]; twice && (before == noResult || (before == 0) != (code == 0)) {
		code = noResult
	}
	r[key] = code
}

// of returns the code of a resource.
func (r results[K]) of(key K) int16 {
	if code, ok := r[key]; ok {
		return code
	}
	return noResult
}

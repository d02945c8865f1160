package mirror

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/toolstest"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/admin"
)

// testCluster is the source or the target of a scenario: one broker, whose topics have one partition.
type testCluster struct {
	t       testing.TB
	side    transfer.Side
	network *network

	brokers *millracetest.Cluster // nil until a command needs them
	secure  bool
	own     *client.Client // for the scenario's commands

	users        map[string]millracetest.User
	transactions map[string]*kgo.Client // by topic
	members      map[string]*kgo.Client // by group

	// How the cluster appears to the tools that start from now on.
	withoutTopicIDs bool
	rewrites        []rewrite
}

func newTestCluster(t testing.TB, side transfer.Side, n *network) *testCluster {
	return &testCluster{
		t: t, side: side, network: n,
		users:        map[string]millracetest.User{},
		transactions: map[string]*kgo.Client{},
		members:      map[string]*kgo.Client{},
	}
}

func (tc *testCluster) commands() map[string]command {
	return map[string]command{
		"start": {0, tc.start},

		"create":   {1, tc.create},
		"delete":   {1, tc.delete},
		"set":      {2, tc.setOn(client.TopicResource)},
		"settings": {2, tc.settingsOf(client.TopicResource)},

		"add-partitions":    {2, tc.addPartitions},
		"produce":           {2, tc.produce},
		"records":           {1, tc.records},
		"end":               {1, tc.printEnd},
		"trim":              {2, tc.trim},
		"erase":             {2, tc.erase},
		"order-erasure":     {2, tc.orderErasure},
		"orders":            {0, tc.orders},
		"erasure-copies":    {1, tc.erasureCopies},
		"open-transaction":  {1, tc.openTransaction},
		"abort-transaction": {1, tc.abortTransaction},

		"commit":          {3, tc.commit},
		"groups":          {0, tc.groups},
		"offsets":         {1, tc.offsets},
		"mirror-position": {0, tc.mirrorPosition},
		"leader-epoch":    {2, tc.leaderEpoch},
		"join":            {2, tc.join},
		"leave":           {1, tc.leave},
		"delete-group":    {1, tc.deleteGroup},
		"share-start":     {3, tc.shareStart},
		"share-offsets":   {1, tc.shareOffsets},
		"set-group":       {2, tc.setOn(client.GroupResource)},
		"group-settings":  {2, tc.settingsOf(client.GroupResource)},

		"create-schedule": {1, tc.createSchedule},
		"schedule":        {3, tc.schedule},
		"pause":           {1, tc.setPaused("true")},
		"resume":          {1, tc.setPaused("false")},
		"pending":         {1, tc.pending},
		"open-claim":      {2, tc.openClaim},

		"create-user": {1, tc.createUser},
		"allow":       {4, tc.allow},
		"revoke":      {4, tc.revoke},
		"acls":        {0, tc.acls},
		"quota":       {3, tc.quota},
		"quotas":      {0, tc.quotas},
		"registry":    {2, tc.registry},

		"reports topic-ids":     {0, tc.reportTopicIDs(true)},
		"reports no-topic-ids":  {0, tc.reportTopicIDs(false)},
		"reports settings":      {1, tc.reportSettings},
		"reports share-lag":     {2, tc.reportShareLag},
		"reports replicas":      {1, tc.reportReplicas},
		"reports no-leader":     {1, tc.reportNoLeader},
		"reports no-api":        {1, tc.reportNoAPI},
		"reports quota-type":    {1, tc.reportQuotaType},
		"reports streams-group": {2, tc.reportStreamsGroup},
	}
}

// pairs reads arguments of the form KEY=VALUE.
func pairs(args []string) map[string]string {
	all := map[string]string{}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		all[key] = value
	}
	return all
}

// position reads the arguments TOPIC OFFSET [LEADER-EPOCH].
func position(args []string) (kadm.Offsets, error) {
	o := kadm.Offset{Topic: args[0], LeaderEpoch: -1}
	_, err := fmt.Sscan(args[1], &o.At)
	if err == nil && len(args) > 2 {
		_, err = fmt.Sscan(args[2], &o.LeaderEpoch)
	}
	if err != nil {
		return nil, fmt.Errorf("%q: %v: %w", args, err, errUsage)
	}
	return kadm.OffsetsList{o}.Offsets(), nil
}

// start starts a new cluster, which takes the place of an earlier one.
func (tc *testCluster) start(c call) error {
	var options []millracetest.Option
	tc.secure = slices.Contains(c.args, "--secure")
	for key, value := range pairs(c.args) {
		if key == "--secure" {
			options = append(options, millracetest.Secure())
		} else {
			options = append(options, millracetest.Setting(key, value))
		}
	}

	tc.brokers = millracetest.Start(tc.t, options...)
	tc.own = nil
	return nil
}

// running returns the brokers, and starts them if the scenario has not.
func (tc *testCluster) running() *millracetest.Cluster {
	if tc.brokers == nil {
		tc.brokers = millracetest.Start(tc.t)
	}
	return tc.brokers
}

func (tc *testCluster) client() *client.Client {
	if tc.own == nil {
		tc.own = tc.running().Client()
	}
	return tc.own
}

func (tc *testCluster) kadm() *kadm.Client { return tc.client().Admin().Kadm() }

func (tc *testCluster) service() *admin.Service {
	return admin.New(admin.KgoTransport(tc.client().Kgo()))
}

func (tc *testCluster) cluster() *transfer.Cluster {
	return &transfer.Cluster{Side: tc.side, Client: tc.client(), Timeout: commandTimeout}
}

// toolClient returns a client that goes through the scenario's network. In a secure cluster it logs
// in as a user, or for "" as the superuser.
func (tc *testCluster) toolClient(user string) *client.Client {
	brokers := tc.running()
	var options []client.Option
	dial := new(net.Dialer).DialContext
	if tc.secure {
		dial = (&tls.Dialer{Config: brokers.TLS()}).DialContext
		tc.users[""] = brokers.Admin()
		options = append(options, tc.users[user].Login())
	}
	if tc.withoutTopicIDs {
		options = append(options, client.WithKgo(kgo.MaxVersions(kversion.V2_7_0())))
	}

	rewrites := tc.rewrites
	options = append(options, client.WithKgo(kgo.Dialer(func(ctx context.Context, kind, address string) (net.Conn, error) {
		conn, err := dial(ctx, kind, address)
		if err != nil {
			return nil, err
		}
		return &connection{Conn: conn, network: tc.network, side: tc.side, rewrites: rewrites}, nil
	})))

	c := got(client.Open(context.Background(), brokers.Addrs(), options...))
	tc.t.Cleanup(func() { c.Close() })
	return c
}

func (tc *testCluster) create(c call) error {
	return tc.client().Admin().Create(c.ctx, client.TopicSpec{Name: c.args[0], Partitions: 1, Configs: pairs(c.args[1:])})
}

func (tc *testCluster) addPartitions(c call) error {
	count, err := strconv.Atoi(c.args[1])
	if err != nil {
		return fmt.Errorf("%v: %w", err, errUsage)
	}
	responses, err := tc.kadm().CreatePartitions(c.ctx, count, c.args[0])
	return cmp.Or(err, responses.Error())
}

func (tc *testCluster) delete(c call) error {
	_, err := tc.kadm().DeleteTopic(c.ctx, c.args[0])
	tc.own = nil // it remembers the topic's ID
	return err
}

func (tc *testCluster) setOn(resource func(string) client.Resource) func(call) error {
	return func(c call) error {
		var changes []client.ConfigChange
		for key, value := range pairs(c.args[1:]) {
			changes = append(changes, client.SetConfig(key, value))
		}
		return tc.client().Admin().AlterConfigs(c.ctx, resource(c.args[0]), changes...)
	}
}

func (tc *testCluster) settingsOf(resource func(string) client.Resource) func(call) error {
	return func(c call) error {
		settings, err := tc.client().Admin().DescribeConfigs(c.ctx, resource(c.args[0]))
		values := map[string]string{}
		for _, s := range settings {
			values[s.Key] = s.Value
		}

		for _, key := range c.args[1:] {
			c.printf("%s=%s", key, values[key])
		}
		return err
	}
}

// produce gives all records one timestamp, so that the same arguments yield the same records.
func (tc *testCluster) produce(c call) error {
	var records []*kgo.Record
	for _, text := range c.args[1:] {
		key, value, hasValue := strings.Cut(text, "=")
		record := &kgo.Record{Topic: c.args[0], Key: []byte(key), Timestamp: toolstest.Stamp}
		if key == "" {
			record.Key = nil
		}
		if hasValue {
			record.Value = []byte(value)
		}
		records = append(records, record)
	}
	return tc.client().Kgo().ProduceSync(c.ctx, records...).FirstErr()
}

func (tc *testCluster) records(c call) error {
	p := partition{Topic: c.args[0]}
	spans, err := tc.cluster().Spans(c.ctx, p)
	if err != nil {
		return err
	}

	log := reader{cluster: tc.cluster(), partition: p, Span: spans[p]}
	for {
		record, err := log.peek(c.ctx)
		if record == nil {
			return err
		}
		log.pop()

		if record.Value == nil {
			c.printf("%d:%s", record.Offset, record.Key)
		} else {
			c.printf("%d:%s=%s", record.Offset, record.Key, record.Value)
		}
	}
}

func (tc *testCluster) printEnd(c call) error {
	p := partition{Topic: c.args[0]}
	ends, err := tc.cluster().Offsets(c.ctx, ops.HighWatermark, p)
	c.printf("%d", ends[p])
	return err
}

func (tc *testCluster) trim(c call) error {
	start, err := position(c.args)
	if err != nil {
		return err
	}
	responses, err := tc.kadm().DeleteRecords(c.ctx, start)
	return cmp.Or(err, responses.Error())
}

func (tc *testCluster) erase(c call) error {
	return erasetest.Erase(c.ctx, tc.client().Kgo(), c.args[0], c.args[1:]...)
}

func (tc *testCluster) openTransaction(c call) error {
	topic := c.args[0]
	// The broker must not abort the transaction while a command waits in vain.
	options := append(slices.Clip(tc.client().Kgo().Opts()), kgo.TransactionalID(topic), kgo.TransactionTimeout(10*commandTimeout))
	producer, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	tc.t.Cleanup(producer.Close)
	tc.transactions[topic] = producer

	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	return producer.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Value: []byte("in a transaction")}).FirstErr()
}

func (tc *testCluster) abortTransaction(c call) error {
	producer := tc.transactions[c.args[0]]
	if producer == nil {
		return fmt.Errorf("the topic has no transaction: %w", errUsage)
	}
	return producer.EndTransaction(c.ctx, kgo.TryAbort)
}

func (tc *testCluster) commit(c call) error {
	offsets, err := position(c.args[1:])
	if err != nil {
		return err
	}
	return tc.kadm().CommitAllOffsets(c.ctx, c.args[0], offsets)
}

func (tc *testCluster) groups(c call) error {
	groups, err := tc.kadm().ListGroups(c.ctx)
	for _, name := range groups.Groups() {
		c.printf("%s", name)
	}
	return err
}

func (tc *testCluster) offsets(c call) error {
	offsets, err := tc.kadm().FetchOffsets(c.ctx, c.args[0])
	for _, o := range offsets.Sorted() {
		printOffset(c, partition{Topic: o.Topic, Index: o.Partition}, o.At)
	}
	return cmp.Or(err, offsets.Error())
}

// mirrorPosition prints the offsets of the groups that mirrors have in this cluster.
func (tc *testCluster) mirrorPosition(c call) error {
	groups, err := tc.kadm().ListGroups(c.ctx)
	for _, name := range groups.Groups() {
		if strings.HasPrefix(name, transfer.MirrorGroupPrefix) {
			c.args = []string{name}
			err = cmp.Or(err, tc.offsets(c))
		}
	}
	return err
}

// printOffset names the first partition by its topic alone.
func printOffset(c call, p partition, offset int64) {
	if p.Index == 0 {
		c.printf("%s=%d", p.Topic, offset)
	} else {
		c.printf("%s=%d", p, offset)
	}
}

func (tc *testCluster) leaderEpoch(c call) error {
	offsets, err := tc.kadm().FetchOffsets(c.ctx, c.args[0])
	if o, found := offsets.Lookup(c.args[1], 0); found {
		c.printf("%d", o.LeaderEpoch)
	}
	return err
}

// join returns when a new member, which commits nothing, has its partition.
func (tc *testCluster) join(c call) error {
	assigned := make(chan struct{}, 1)
	onAssigned := func(context.Context, *kgo.Client, map[string][]int32) {
		select {
		case assigned <- struct{}{}:
		default:
		}
	}

	group := c.args[0]
	tc.members[group] = tc.running().Client(client.WithKgo(kgo.ConsumerGroup(group), kgo.ConsumeTopics(c.args[1]),
		kgo.DisableAutoCommit(), kgo.OnPartitionsAssigned(onAssigned))).Kgo()
	return until(c.ctx, "an assignment", func() bool { return len(assigned) > 0 })
}

func (tc *testCluster) leave(c call) error {
	member := tc.members[c.args[0]]
	if member == nil {
		return fmt.Errorf("the group has no member: %w", errUsage)
	}
	return member.LeaveGroupContext(c.ctx)
}

func (tc *testCluster) deleteGroup(c call) error {
	_, err := tc.kadm().DeleteGroup(c.ctx, c.args[0])
	return err
}

func (tc *testCluster) shareStart(c call) error {
	offsets, err := position(c.args[1:])
	if err != nil {
		return err
	}

	// franz-go does not repeat this request while the coordinator loads.
	return tc.cluster().Do(c.ctx, "set the start", func(ctx context.Context) error {
		responses, err := tc.kadm().AlterShareGroupOffsets(ctx, c.args[0], offsets)
		return cmp.Or(err, responses.Error())
	})
}

func (tc *testCluster) shareOffsets(c call) error {
	groups, err := tc.kadm().DescribeShareGroupOffsets(c.ctx, c.args[0])
	offsets := groups[c.args[0]].Offsets
	for _, topic := range sortedKeys(offsets) {
		for _, index := range slices.Sorted(maps.Keys(offsets[topic])) {
			printOffset(c, partition{Topic: topic, Index: index}, offsets[topic][index].StartOffset)
		}
	}
	return err
}

// createSchedule creates the schedule of a topic, paused.
func (tc *testCluster) createSchedule(c call) error {
	schedule := []string{protocol.SchedulePrefix + c.args[0], protocol.ScheduleKey + "=true", protocol.SchedulePausedKey + "=true"}
	c.args = append(schedule, c.args[1:]...)
	return tc.create(c)
}

func (tc *testCluster) scheduleOf(topic string) *keyed.Schedule {
	return keyed.NewSchedule(ops.KgoTransport(tc.client().Kgo()), topic)
}

func (tc *testCluster) schedule(c call) error {
	delay, err := time.ParseDuration(c.args[2])
	if err != nil {
		return fmt.Errorf("%v: %w", err, errUsage)
	}
	when, err := keyed.After(delay)
	if err != nil {
		return err
	}

	record := &kgo.Record{Value: []byte("scheduled")}
	if err := tc.scheduleOf(c.args[0]).Wrap(record, c.args[1], when); err != nil {
		return err
	}
	return tc.client().Kgo().ProduceSync(c.ctx, record).FirstErr()
}

func (tc *testCluster) setPaused(value string) func(call) error {
	return func(c call) error {
		schedule := client.TopicResource(protocol.SchedulePrefix + c.args[0])
		return tc.client().Admin().AlterConfigs(c.ctx, schedule, client.SetConfig(protocol.SchedulePausedKey, value))
	}
}

func (tc *testCluster) pending(c call) error {
	list, _, err := tc.scheduleOf(c.args[0]).List(c.ctx, 100)
	for _, p := range list {
		c.printf("%s", p.ID)
	}
	return err
}

// openClaim creates a paused schedule that has claimed one record, and has not delivered it. The
// schedule is itself a copy, since a broker would otherwise finish the delivery at once.
func (tc *testCluster) openClaim(c call) error {
	const origin = "cluster/topic"
	topic, id := c.args[0], c.args[1]
	c.args = []string{topic, protocol.ImportSourceKey + "=" + origin}
	if err := tc.createSchedule(c); err != nil {
		return err
	}
	topics, err := tc.kadm().ListTopics(c.ctx, topic)
	if err != nil {
		return err
	}

	// A claim has a key of five bytes. Its value is the topic's ID, and the batch to deliver.
	topicID := topics[topic].ID
	delivery := segment.Build([]segment.Record{{Key: []byte(id), Value: []byte("scheduled")}}, segment.BuildOptions{Producer: &segment.Producer{ID: 7}})
	claim := segment.Build([]segment.Record{{Key: make([]byte, 5), Value: append(topicID[:], delivery...)}}, segment.BuildOptions{})

	to := copier.Importer{Client: tc.client().Kgo(), Partition: partition{Topic: protocol.SchedulePrefix + topic}, Source: origin}
	return until(c.ctx, "the claim's import", func() bool { return to.Write(c.ctx, copier.Page{Batches: claim, Stable: 1}) == nil })
}

func (tc *testCluster) createUser(c call) error {
	tc.users[c.args[0]] = tc.running().CreateUser(c.args[0])
	return nil
}

// parseACL reads the arguments USER OPERATION RESOURCE-TYPE NAME.
func parseACL(args []string) (admin.ACL, error) {
	acl := admin.ACL{Principal: "User:" + args[0], Host: "*", Resource: args[3]}
	err := cmp.Or(acl.Operation.UnmarshalText([]byte(args[1])), acl.ResourceType.UnmarshalText([]byte(args[2])))
	if err != nil {
		return acl, fmt.Errorf("%v: %w", err, errUsage)
	}
	return acl, nil
}

func (tc *testCluster) allow(c call) error {
	acl, err := parseACL(c.args)
	if err != nil {
		return err
	}
	return tc.service().CreateACLs(c.ctx, acl)
}

func (tc *testCluster) revoke(c call) error {
	acl, err := parseACL(c.args)
	if err != nil {
		return err
	}
	_, err = tc.service().DeleteACLs(c.ctx, acl.Filter())
	return err
}

func (tc *testCluster) acls(c call) error {
	acls, err := tc.service().ACLs(c.ctx, admin.ACLFilter{})
	for _, acl := range acls {
		c.printf("%s", acl)
	}
	return err
}

func (tc *testCluster) quota(c call) error {
	value, err := strconv.ParseFloat(c.args[2], 64)
	if err != nil {
		return fmt.Errorf("%v: %w", err, errUsage)
	}
	return tc.service().AlterQuotas(c.ctx, admin.QuotaChange{
		Entity: admin.QuotaEntity{admin.QuotaUser: c.args[0]},
		Set:    map[string]float64{c.args[1]: value},
	})
}

func (tc *testCluster) quotas(c call) error {
	quotas, err := tc.service().Quotas(c.ctx, nil)
	for _, q := range quotas {
		for _, key := range sortedKeys(q.Values) {
			c.printf("%s %s %.0f", q.Entity[admin.QuotaUser], key, q.Values[key])
		}
	}
	return err
}

// registry sends METHOD PATH [JSON] to the schema registry, and prints the response.
func (tc *testCluster) registry(c call) error {
	var body any
	if len(c.args) > 2 {
		body = json.RawMessage(c.args[2])
	}

	response, err := schemaclient.Call[any](c.ctx, schemaclient.OverKafka(tc.client().Kgo()), c.args[0], c.args[1], body)
	if err != nil {
		return err
	}
	return json.NewEncoder(c.out).Encode(response)
}

func (tc *testCluster) reportTopicIDs(has bool) func(call) error {
	return func(call) error {
		tc.withoutTopicIDs = !has
		return nil
	}
}

// reportSettings makes each topic inherit some values. A key without a value is unknown to the cluster.
func (tc *testCluster) reportSettings(c call) error {
	values := pairs(c.args)
	isReplaced := func(s kmsg.DescribeConfigsResponseResourceConfig) bool {
		_, named := values[s.Name]
		return named
	}
	var added []kmsg.DescribeConfigsResponseResourceConfig
	for key, value := range values {
		if value != "" {
			added = append(added, kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig})
		}
	}

	tc.rewrites = append(tc.rewrites, rewrite{kmsg.DescribeConfigs, func(response kmsg.Response) {
		resources := response.(*kmsg.DescribeConfigsResponse).Resources
		for i, r := range resources {
			if r.ResourceType == kmsg.ConfigResourceTypeTopic {
				resources[i].Configs = append(slices.DeleteFunc(r.Configs, isReplaced), added...)
			}
		}
	}})
	return nil
}

// reportShareLag gives every share group a lag in the first partition of a topic, wherever it starts.
func (tc *testCluster) reportShareLag(c call) error {
	var lag int64
	if _, err := fmt.Sscan(c.args[1], &lag); err != nil {
		return err
	}

	tc.rewrites = append(tc.rewrites, rewrite{kmsg.DescribeShareGroupOffsets, func(response kmsg.Response) {
		for _, g := range response.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
			for _, t := range g.Topics {
				if t.Topic == c.args[0] && len(t.Partitions) > 0 {
					t.Partitions[0].Lag = lag
				}
			}
		}
	}})
	return nil
}

// reportStreamsGroup lists a group as Kafka lists one with group.protocol=streams, in a state. The
// requests that describe other groups do not find it.
func (tc *testCluster) reportStreamsGroup(c call) error {
	listed := kmsg.ListGroupsResponseGroup{Group: c.args[0], ProtocolType: "streams", GroupType: "streams", GroupState: c.args[1]}
	list := func(response kmsg.Response) {
		r := response.(*kmsg.ListGroupsResponse)
		r.Groups = slices.DeleteFunc(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == listed.Group })
		r.Groups = append(r.Groups, listed)
	}
	describe := func(response kmsg.Response) {
		groups := response.(*kmsg.DescribeGroupsResponse).Groups
		for i := range groups {
			if groups[i].Group == listed.Group {
				groups[i].State = "Dead"
			}
		}
	}

	tc.rewrites = append(tc.rewrites, rewrite{kmsg.ListGroups, list}, rewrite{kmsg.DescribeGroups, describe})
	return nil
}

// reportReplicas gives each partition a number of replicas.
func (tc *testCluster) reportReplicas(c call) error {
	count, err := strconv.Atoi(c.args[0])
	tc.rewrites = append(tc.rewrites, rewrite{kmsg.Metadata, func(response kmsg.Response) {
		for _, t := range response.(*kmsg.MetadataResponse).Topics {
			for i, p := range t.Partitions {
				t.Partitions[i].Replicas = slices.Repeat(p.Replicas, count)
			}
		}
	}})
	return err
}

// reportNoLeader takes the leader from a topic's partitions.
func (tc *testCluster) reportNoLeader(c call) error {
	tc.rewrites = append(tc.rewrites, rewrite{kmsg.Metadata, func(response kmsg.Response) {
		for _, t := range response.(*kmsg.MetadataResponse).Topics {
			for i := range t.Partitions {
				if *t.Topic == c.args[0] {
					t.Partitions[i].Leader = -1
				}
			}
		}
	}})
	return nil
}

// reportNoAPI leaves an API out of those that the cluster serves.
func (tc *testCluster) reportNoAPI(c call) error {
	tc.rewrites = append(tc.rewrites, rewrite{kmsg.ApiVersions, func(response kmsg.Response) {
		r := response.(*kmsg.ApiVersionsResponse)
		r.ApiKeys = slices.DeleteFunc(r.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool { return kmsg.NameForKey(api.ApiKey) == c.args[0] })
	}})
	return nil
}

// reportQuotaType gives each quota's entity another type.
func (tc *testCluster) reportQuotaType(c call) error {
	tc.rewrites = append(tc.rewrites, rewrite{kmsg.DescribeClientQuotas, func(response kmsg.Response) {
		for _, e := range response.(*kmsg.DescribeClientQuotasResponse).Entries {
			e.Entity[0].Type = c.args[0]
		}
	}})
	return nil
}

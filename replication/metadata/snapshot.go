package metadata

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// A snapshot is the whole state:
//
//	0   8  "MRMETA" and two zero bytes
//	8   4  version: 9 at level 1, 10 at level 2, 11 at level 3, 12 at level 4, 13 at level 8,
//	       16 at level 9, 17 at level 10, 22 at level 11
//	12  8  length of the body
//	20     body
//	    4  CRC32C of everything before
//
// The body, each list a u32 count and its items in key order:
//
//	u64 index | u32 length, cluster id | version 2: u32 founders | i64 next producer id | brokers | topics
//	(in order of their names) | deletions | last terms (u32 length, name, u64 term)
//	| sessions (i32 node, session) | version 3: u64 incarnations of unregistered brokers
//	| version 7: configurations of brokers (i32 node, configs as in codeTopic)
//	| version 10: i32 level in force, i32 target level, u64 incarnations that have confirmed it
//	| version 11: configurations of groups (u32 length, group id, configs as in codeTopic)
//	| version 12: see securityBody.code
//	| version 13: the fields of Archive, starts as in RaiseStarts, registryBody
//	| version 14: defaults of brokers (i32 node, configs as in codeTopic)
//	| version 15: i32 first level, events as in codeEvent
//	| version 16: members of groups as in codeMember, which version 17 extends
//	| version 20: logouts as in LogOut, i64 time of the logout of all
//	| version 22: orders as in OrderErasure, oldest first | deferred orders | unfinished erasures (u64 each)
const (
	snapshotMagic   = "MRMETA\x00\x00"
	snapshotVersion = 22 // the newest
	snapshotHeader  = 20
)

// WriteSnapshot writes the view in full, in the version of its target level. Equal views have
// equal bytes.
func (v *View) WriteSnapshot(w io.Writer) error {
	version := levels[v.TargetLevel()].snapshot
	c := coder{buf: make([]byte, snapshotHeader, 4096), version: version}
	p := v.snapshotBody()
	p.code(&c)
	if err := c.finish(); err != nil {
		return fmt.Errorf("encode metadata snapshot: %w", err)
	}
	b := c.buf
	if len(b) > MaxSnapshot-checksumSize {
		return fmt.Errorf("encode metadata snapshot: %d bytes, at most %d", len(b), MaxSnapshot-checksumSize)
	}
	copy(b, snapshotMagic)
	binary.BigEndian.PutUint32(b[8:], uint32(version))
	binary.BigEndian.PutUint64(b[12:], uint64(len(b)-snapshotHeader))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	if _, err := w.Write(b); err != nil {
		return fmt.Errorf("write metadata snapshot: %w", err)
	}
	return nil
}

// Restore replaces the state with a snapshot. After an error (ErrCorrupt, ErrUnknownCommand for a
// newer version or level, or the reader's) the state is unchanged.
func (s *State) Restore(r io.Reader) error {
	view, err := ReadSnapshot(r)
	if err != nil {
		return err
	}
	s.view.Store(view)
	return nil
}

// ReadSnapshot reads what WriteSnapshot wrote.
func ReadSnapshot(r io.Reader) (*View, error) {
	// The length in the header is not trusted: ReadFrom grows with what arrives.
	var buf bytes.Buffer
	if _, err := buf.ReadFrom(io.LimitReader(r, MaxSnapshot+1)); err != nil {
		return nil, fmt.Errorf("read metadata snapshot: %w", err)
	}
	b := buf.Bytes()
	if len(b) < snapshotHeader+checksumSize || len(b) > MaxSnapshot || string(b[:8]) != snapshotMagic {
		return nil, fmt.Errorf("read metadata snapshot: %w: %d bytes that begin with no snapshot header", ErrCorrupt, len(b))
	}
	sum := len(b) - checksumSize
	if crc32.Checksum(b[:sum], castagnoli) != binary.BigEndian.Uint32(b[sum:]) {
		return nil, fmt.Errorf("read metadata snapshot: %w: checksum", ErrCorrupt)
	}
	version := binary.BigEndian.Uint32(b[8:])
	if version < 1 || version > snapshotVersion {
		return nil, fmt.Errorf("read metadata snapshot: %w: snapshot version %d", ErrUnknownCommand, version)
	}
	if n := binary.BigEndian.Uint64(b[12:]); n != uint64(sum-snapshotHeader) {
		return nil, fmt.Errorf("read metadata snapshot: %w: body of %d bytes in %d", ErrCorrupt, n, sum-snapshotHeader)
	}
	var p snapshotBody
	c := coder{buf: b[snapshotHeader:sum], decoding: true, version: uint8(version)}
	p.code(&c)
	if err := c.finish(); err != nil {
		return nil, fmt.Errorf("read metadata snapshot: %w", err)
	}
	return p.view()
}

// nodeSession is a session with its key.
type nodeSession struct {
	node NodeID
	session
}

func codeNodeSession(c *coder, s *nodeSession) {
	code32(c, &s.node)
	codeSession(c, &s.session)
}

// snapshotBody is a view as the lists that a snapshot holds.
type snapshotBody struct {
	index          uint64
	cluster        string
	founders       uint32
	nextProducerID int64
	brokers        []Broker
	topics         []Topic
	deletions      []Deletion
	terms          []lastTerm
	sessions       []nodeSession
	retired        []Incarnation
	configs        []brokerConfigs
	level, target  Level
	confirmed      []Incarnation
	groups         []groupConfigs
	security       securityBody
	archive        Archive
	starts         []ArchiveStart
	registry       registryBody
	defaults       []brokerConfigs
	firstLevel     Level
	events         []Event
	logouts        []LogOut
	logoutOfAll    int64
	orders         []OrderErasure
	deferredOrders []OrderErasure
	unfinished     []uint64
}

func (p *snapshotBody) code(c *coder) {
	code64(c, &p.index)
	c.text(&p.cluster)
	if c.version >= 2 {
		code32(c, &p.founders)
	}
	code64(c, &p.nextProducerID)
	list(c, &p.brokers, brokerSize, codeBroker)
	list(c, &p.topics, topicSize, codeTopic)
	list(c, &p.deletions, deletionSize, codeDeletion)
	list(c, &p.terms, termSize, codeTerm)
	list(c, &p.sessions, 4+sessionSize, codeNodeSession)
	if c.version >= 3 {
		list(c, &p.retired, 8, code64[Incarnation])
	}
	if c.version >= 7 {
		list(c, &p.configs, 4+4, codeBrokerConfigs)
	}
	if c.version >= 10 {
		codeLevel(c, &p.level)
		codeLevel(c, &p.target)
		list(c, &p.confirmed, 8, code64[Incarnation])
	}
	if c.version >= 11 {
		list(c, &p.groups, 4+4, codeGroupConfigs)
	}
	if c.version >= 12 {
		p.security.code(c)
	}
	if c.version >= 13 {
		code64(c, &p.archive.Point)
		c.bytes(&p.archive.Content)
		code64(c, &p.archive.Index)
		c.bytes(&p.archive.Proposed)
		list(c, &p.starts, archiveStartSize, codeArchiveStart)
		p.registry.code(c)
	}
	if c.version >= 14 {
		list(c, &p.defaults, 4+4, codeBrokerConfigs)
	}
	if c.version >= 15 {
		codeLevel(c, &p.firstLevel)
		list(c, &p.events, eventSize, codeEvent)
	}
	if c.version >= 16 {
		list(c, &p.security.members, memberSize, codeMember)
	}
	if c.version >= 20 {
		list(c, &p.logouts, logOutSize, func(c *coder, l *LogOut) { l.fields(c) })
		code64(c, &p.logoutOfAll)
	}
	if c.version >= 22 {
		list(c, &p.orders, orderErasureSize, func(c *coder, o *OrderErasure) { o.fields(c) })
		list(c, &p.deferredOrders, orderErasureSize, func(c *coder, o *OrderErasure) { o.fields(c) })
		list(c, &p.unfinished, 8, code64[uint64])
	}
}

func (v *View) snapshotBody() snapshotBody {
	p := snapshotBody{index: v.index, cluster: v.cluster, founders: v.founders, nextProducerID: v.nextProducerID,
		level: v.Level(), target: v.TargetLevel(), confirmed: slices.Collect(tableValues(v.confirmed)), security: v.security.body(),
		archive: v.Archive(), starts: slices.Collect(tableValues(v.starts)), registry: v.registry.body(),
		firstLevel: v.firstLevel, events: slices.Collect(v.Events()),
		logouts: slices.Collect(tableValues(v.logouts.byName)), logoutOfAll: v.logouts.ofAll}
	for order := range v.Orders() {
		p.orders = append(p.orders, *order)
	}
	for order := range v.DeferredOrders() {
		p.deferredOrders = append(p.deferredOrders, *order)
	}
	p.unfinished = slices.Collect(tableValues(v.erasures.unfinished))
	for b := range tableValues(v.brokers) {
		p.brokers = append(p.brokers, *b)
	}
	for t := range tableValues(v.names) {
		p.topics = append(p.topics, *t)
	}
	for d := range tableValues(v.deletions) {
		p.deletions = append(p.deletions, *d)
	}
	for name, term := range tableAll(v.terms) {
		p.terms = append(p.terms, lastTerm{string(name), term})
	}
	for key, s := range tableAll(v.sessions) {
		p.sessions = append(p.sessions, nodeSession{keyNode(key), *s})
	}
	for i := range tableValues(v.retired) {
		p.retired = append(p.retired, i)
	}
	for key, configs := range tableAll(v.configs) {
		p.configs = append(p.configs, brokerConfigs{keyNode(key), configs})
	}
	for key, values := range tableAll(v.defaults) {
		p.defaults = append(p.defaults, brokerConfigs{keyNode(key), values})
	}
	for group, configs := range tableAll(v.groupConfigs) {
		p.groups = append(p.groups, groupConfigs{string(group), configs})
	}
	return p
}

// view builds a view from the lists. A duplicate key is corruption.
func (p *snapshotBody) view() (*View, error) {
	if p.founders > MaxFounders {
		return nil, fmt.Errorf("read metadata snapshot: %w: %d founders, at most %d", ErrCorrupt, p.founders, MaxFounders)
	}
	if p.level < 0 || p.level > p.target {
		return nil, fmt.Errorf("read metadata snapshot: %w: level %d with target %d", ErrCorrupt, p.level, p.target)
	}
	d := draft{View{index: p.index, cluster: p.cluster, founders: p.founders, nextProducerID: p.nextProducerID,
		level: p.level, targetLevel: p.target, archive: new(p.archive), firstLevel: p.firstLevel, events: new(p.events)}}
	for i := range p.brokers {
		d.brokers = tablePut(d.brokers, nodeKey(p.brokers[i].Node), &p.brokers[i])
	}
	for i := range p.topics {
		for _, partition := range p.topics[i].Partitions {
			if len(partition.Replicas) == 0 {
				return nil, fmt.Errorf("read metadata snapshot: %w: topic %s has a partition without replicas", ErrCorrupt, p.topics[i].Name)
			}
		}
		d.putTopic(&p.topics[i])
	}
	for i := range p.deletions {
		d.deletions = tablePut(d.deletions, p.deletions[i].ID[:], &p.deletions[i])
	}
	for _, t := range p.terms {
		d.terms = tablePut(d.terms, []byte(t.name), t.term)
	}
	for i := range p.sessions {
		d.sessions = tablePut(d.sessions, nodeKey(p.sessions[i].node), &p.sessions[i].session)
	}
	for _, i := range p.retired {
		d.retired = tablePut(d.retired, incarnationKey(i), i)
	}
	for _, i := range p.confirmed {
		d.confirmed = tablePut(d.confirmed, incarnationKey(i), i)
	}
	for _, b := range p.configs {
		d.setConfigs(b.node, b.configs)
	}
	for _, b := range p.defaults {
		d.setDefaults(b.node, b.configs)
	}
	if tableSize(d.defaults) != len(p.defaults) {
		return nil, fmt.Errorf("read metadata snapshot: %w: the defaults of a broker twice", ErrCorrupt)
	}
	for _, g := range p.groups {
		d.setGroupConfigs(g.group, g.configs)
	}
	for _, s := range p.starts {
		d.starts = tablePut(d.starts, startKey(s.Topic, s.Partition), s)
	}
	for _, l := range p.logouts {
		d.logouts.byName = tablePut(d.logouts.byName, []byte(l.Name), l)
	}
	for i := range p.orders {
		d.erasures.add(&p.orders[i])
	}
	for i := range p.deferredOrders {
		d.erasures.addDeferred(&p.deferredOrders[i])
	}
	for _, unfinished := range p.unfinished {
		d.erasures.addUnfinished(unfinished)
	}
	d.logouts.ofAll = p.logoutOfAll
	if tableSize(d.logouts.byName) != len(p.logouts) {
		return nil, fmt.Errorf("read metadata snapshot: %w: the logout of a name twice", ErrCorrupt)
	}
	if !p.security.restore(&d) || !p.registry.restore(&d.registry) ||
		tableSize(d.starts) != len(p.starts) || tableSize(d.groupConfigs) != len(p.groups) || tableSize(d.brokers) != len(p.brokers) ||
		tableSize(d.names) != len(p.topics) || tableSize(d.topics) != len(p.topics) ||
		tableSize(d.deletions) != len(p.deletions) || tableSize(d.terms) != len(p.terms) || tableSize(d.sessions) != len(p.sessions) ||
		tableSize(d.retired) != len(p.retired) || tableSize(d.configs) != len(p.configs) || tableSize(d.confirmed) != len(p.confirmed) {
		return nil, fmt.Errorf("read metadata snapshot: %w: a key twice", ErrCorrupt)
	}
	return &d.View, nil
}
